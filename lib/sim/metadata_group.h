// What a simulated daemon knows of the others and of etcd. It stands for EtcdMetadataGroup, and
// draws its conclusions by the same functions. Daemons neither join nor leave.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "lib/api/metadata_group.h"
#include "lib/control/security_report.h"
#include "lib/health/voting.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/sim/site.h"
#include "lib/sim/store_votes.h"

namespace storpool::sim {

class SimMetadataGroup final : public api::MetadataGroup {
 public:
  // All outlive it. The daemons share `keyring`, which may be nullptr.
  SimMetadataGroup(const shared_log::SharedLog& log, const StoreVotes& votes, std::string own,
                   const SimKeyring* keyring)
      : log_(log), votes_(votes), own_(std::move(own)), keyring_(keyring) {}

  std::vector<std::string> Unreached() const {
    std::vector<std::string> members = votes_.members();
    std::erase_if(members, [this](const std::string& one) { return votes_.Reaches(own_, one); });
    return members;
  }

  MetadataStatusAnswer Status() const override {
    MetadataStatusAnswer status;
    status.set_etcd_is_own(true);
    for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
      MetadataStatusAnswer::Daemon& one = *status.add_daemons();
      one.set_name(daemon.name);
      one.set_address(daemon.address);
      one.set_leads(daemon.own && log_.leader().here);
      one.set_runs(daemon.runs);
      one.set_commands_behind(daemon.commands_behind);
      one.set_host(daemon.condition.host);
      one.set_witness(one.host() == kWitnessHost);
      if (keyring_ != nullptr) *one.mutable_security() = control::ReportOf(keyring_->keys());
    }
    for (const std::string& name : votes_.members()) {
      MetadataStatusAnswer::EtcdMember& member = *status.add_etcd();
      member.set_name(name);
      member.set_address(name);
      member.set_answers(votes_.Reaches(own_, name));
      member.set_lacks_majority(member.answers() && !votes_.HasLeader(name));
    }
    for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
      health::NoteUnreached(
          daemon.name, daemon.own ? Unreached() : daemon.condition.unreached,
          [](const std::string&) { return true; }, status);
    }
    health::AddOutlook(status);
    return status;
  }

  void Remove(const MetadataRemoveRequest&, absl::AnyInvocable<void(absl::Status)> done) override {
    done(Fixed());
  }
  absl::StatusOr<std::string> MakeTicket() override { return Fixed(); }
  absl::StatusOr<std::string> TakeTicket(const std::string&) override { return Fixed(); }

 private:
  static absl::Status Fixed() { return absl::UnimplementedError("simulated daemons stay"); }

  const shared_log::SharedLog& log_;
  const StoreVotes& votes_;
  const std::string own_;
  const SimKeyring* const keyring_;
};

}  // namespace storpool::sim
