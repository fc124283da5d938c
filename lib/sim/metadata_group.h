// What a simulated daemon knows of the others and of etcd. It stands for EtcdMetadataGroup, and
// draws its conclusions by the same functions. Daemons join without a ticket (SimMetadata::Join).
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
  // All outlive it.
  SimMetadataGroup(shared_log::SharedLog& log, StoreVotes& votes, std::string own, Site& site)
      : log_(log),
        votes_(votes),
        own_(std::move(own)),
        seams_(site.seams),
        is_external_(site.has_external_etcd),
        keyring_(site.KeyringOf(ControlNetwork::kMetadata)) {}

  std::vector<std::string> Unreached() const {
    std::vector<std::string> members = votes_.members();
    std::erase_if(members, [this](const std::string& one) { return votes_.Reaches(own_, one); });
    return members;
  }

  MetadataStatusAnswer Status() const override {
    MetadataStatusAnswer status;
    status.set_etcd_is_own(!is_external_);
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
      for (const std::string& other : votes_.members()) {  // as the metrics show
        if (!is_external_ || !votes_.Reaches(own_, other)) continue;
        if (member.answers() && !votes_.Reaches(other, name)) member.add_unreached_members(other);
        if (!member.answers() && votes_.Reaches(other, name)) member.add_reached_by(other);
      }
    }
    for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
      health::NoteUnreached(
          daemon.name, daemon.own ? Unreached() : daemon.condition.unreached,
          [](const std::string&) { return true; }, status);
    }
    seams_.judge_metadata ? seams_.judge_metadata(status) : health::AddOutlook(status);
    return status;
  }

  void Remove(const MetadataRemoveRequest& request,
              absl::AnyInvocable<void(absl::Status)> done) override {
    const absl::StatusOr<std::string> name = log_.Removable(request.daemon(), request.force());
    if (!name.ok()) return done(name.status());
    votes_.RemoveMember(*name);
    log_.Remove(*name, std::move(done));
  }
  absl::StatusOr<std::string> MakeTicket() override { return NoTickets(); }
  absl::StatusOr<std::string> TakeTicket(const std::string&) override { return NoTickets(); }

 private:
  static absl::Status NoTickets() {
    return absl::UnimplementedError("simulated daemons need no ticket");
  }

  shared_log::SharedLog& log_;
  StoreVotes& votes_;
  const std::string own_;
  const Seams& seams_;
  const bool is_external_;
  const SimKeyring* const keyring_;  // which the daemons share; may be nullptr
};

}  // namespace storpool::sim
