#include "lib/server/membership/metadata_group.h"

#include <algorithm>
#include <set>
#include <utility>

#include "lib/control/security_report.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/env/posix/host.h"
#include "lib/health/metadata_health.h"
#include "lib/health/voting.h"
#include "lib/server/membership/fault_tolerance.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::server {
namespace {

constexpr Duration kTryAgain = Duration::Millis(200);
constexpr Duration kTryFor = Duration::Seconds(8);
constexpr Duration kProbeEvery = Duration::Millis(500), kProbeTimeout = Duration::Seconds(2);
// Until then, what others say of a member may be from before it started.
constexpr Duration kReportsCatchUp = Duration::Seconds(15);
// An election takes two round trips, and is given up after 500 ms or more.
constexpr Duration kRoundTripToVoteMax = Duration::Millis(250);

}  // namespace

shared_log::Roster::Condition EtcdMetadataGroup::OwnCondition() const {
  const embed::FolderSpace space = embed::SpaceOf(folder_);
  std::vector<std::string> unreached;
  for (const env::EtcdMemberHealth& member : etcd_->members()) {
    if (!member.answers || member.peer_port_is_blocked || member.round_trip > kRoundTripToVoteMax) {
      unreached.push_back(member.address);
    }
  }
  return {supervisor_ == nullptr ? "" : supervisor_->error(),
          space.file_system_bytes,
          space.free_bytes,
          host_,
          process_,
          control::ReportOf(keys_).SerializeAsString(),
          "",
          std::move(unreached)};
}

MetadataStatusAnswer EtcdMetadataGroup::Status() const {
  MetadataStatusAnswer answer;
  answer.set_term(log_.leader().term);
  answer.set_folder(folder_);
  answer.set_etcd_is_own(supervisor_ != nullptr);
  answer.set_uncommitted_ms(
      static_cast<uint64_t>(log_.progress().FailingFor(reactor_.Now()).millis()));
  const shared_log::Roster::Condition own = OwnCondition();
  if (const std::string& error = log_.progress().error(); !error.empty()) {
    answer.set_log_error(own.member_error.empty() ? error : error + "; " + own.member_error);
  }
  for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
    MetadataStatusAnswer::Daemon& one = *answer.add_daemons();
    one.set_name(daemon.name);
    one.set_address(daemon.address);
    one.set_leads(daemon.own && log_.leader().here);
    one.set_runs(daemon.runs);
    one.set_commands_behind(daemon.commands_behind);
    one.set_duplicate(daemon.duplicate);
    const shared_log::Roster::Condition& condition = daemon.own ? own : daemon.condition;
    one.set_member_error(condition.member_error);
    one.set_file_system_bytes(condition.file_system_bytes);
    one.set_free_bytes(condition.free_bytes);
    one.set_host(condition.host);
    one.set_witness(is_witness_(condition.host));
    one.set_process(condition.process);
    one.set_diverged(daemon.own ? log_.diverged() : condition.diverged);
    if (!one.mutable_security()->ParseFromString(condition.security)) one.clear_security();
  }
  for (const env::EtcdMemberHealth& member : etcd_->members()) AddMember(member, answer);
  const auto is_settled = [this](const std::string& address) {
    return std::ranges::any_of(etcd_->members(), [&](const env::EtcdMemberHealth& member) {
      return member.address == address && reactor_.Now() - member.answers_since >= kReportsCatchUp;
    });
  };
  for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
    health::NoteUnreached(daemon.name, (daemon.own ? own : daemon.condition).unreached, is_settled,
                          answer);
  }
  NotePlannedRestart(answer);
  std::set<std::string> listening;
  for (const auto& [address, probe] : missing_) {
    if (probe.round_trip() > Duration()) listening.insert(address);
  }
  AddFaultTolerance(answer, listening);
  for (const env::EtcdMemberHealth& member : etcd_->members()) {
    AddRoundTripWarning(member.name, member.round_trip, answer);
  }
  return answer;
}

void EtcdMetadataGroup::ProbeMissingDaemons() {
  std::set<std::string> addresses;
  for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
    if (!daemon.runs && !daemon.own) addresses.insert(daemon.address);
  }
  std::erase_if(missing_, [&](const auto& one) { return !addresses.contains(one.first); });
  for (const std::string& address : addresses)
    missing_.try_emplace(address, reactor_, address, kProbeTimeout).first->second.Try();
  probe_.StartIn(kProbeEvery);
}

void EtcdMetadataGroup::AddMember(const env::EtcdMemberHealth& member,
                                  MetadataStatusAnswer& answer) const {
  MetadataStatusAnswer::EtcdMember& one = *answer.add_etcd();
  one.set_name(member.name);
  one.set_address(member.address);
  one.set_answers(member.answers);
  one.set_leads(member.leads);
  one.set_lacks_majority(member.lacks_leader);
  one.set_learner(member.learner);
  one.set_used_bytes(member.used_bytes);
  one.set_version(member.version);
  one.set_database_bytes(member.database_bytes);
  one.set_quota_bytes(member.quota_bytes);
  for (const std::string& alarm : member.alarms) one.add_alarms(alarm);
  for (const std::string& address : member.unreached) one.add_unreached_members(address);
  for (const std::string& address : member.reached_by) one.add_reached_by(address);
  one.set_links_are_unknown(member.links_are_unknown);
  for (MetadataStatusAnswer::Daemon& daemon : *answer.mutable_daemons()) {
    if (!member.diverged || daemon.name() != member.name) continue;
    daemon.set_diverged("its etcd member has applied other entries than the other members");
  }
}

// The daemons take turns, so two missing members are no plan.
void EtcdMetadataGroup::NotePlannedRestart(MetadataStatusAnswer& answer) const {
  const auto& members = answer.etcd();
  if (reactor_.Now() < restarts_until_ && members.empty()) {  // They are asked with new keys.
    for (auto& daemon : *answer.mutable_daemons()) daemon.set_restarts_member(daemon.leads());
  }
  const auto missing = std::ranges::find_if_not(members, health::Votes);
  if (reactor_.Now() >= restarts_until_ || missing == members.end() ||
      std::ranges::count_if(members, &MetadataStatusAnswer::EtcdMember::answers) + 1 <
          members.size()) {
    return;
  }
  const auto silent = std::ranges::find(members, false, &MetadataStatusAnswer::EtcdMember::answers);
  const std::string ip = env::HostOf((silent == members.end() ? missing : silent)->address());
  for (MetadataStatusAnswer::Daemon& daemon : *answer.mutable_daemons()) {
    daemon.set_restarts_member(daemon.runs() && daemon.member_error().empty() &&
                               env::HostOf(daemon.address()) == ip);
  }
}

void EtcdMetadataGroup::Remove(const MetadataRemoveRequest& request,
                               absl::AnyInvocable<void(absl::Status)> done) {
  absl::StatusOr<std::string> name = log_.Removable(request.daemon(), request.force());
  if (name.ok() && removal_.done) name = absl::UnavailableError("another daemon is being removed");
  if (!name.ok()) return done(name.status());
  std::string host;
  for (const shared_log::Roster::Daemon& one : log_.daemons()) {
    if (one.name == *name) host = env::HostOf(one.address);
  }
  removal_ = {*std::move(name), std::move(host), std::move(done), reactor_.Now() + kTryFor,
              supervisor_ == nullptr};
  Continue();
}

void EtcdMetadataGroup::Continue() {
  const auto on_step = [this](const absl::Status& status) { OnStep(status); };
  if (removal_.member_is_gone) return log_.Remove(removal_.name, on_step);
  supervisor_->Remove(removal_.name, removal_.host, on_step);
}

void EtcdMetadataGroup::OnStep(const absl::Status& status) {
  if (status.ok() && !std::exchange(removal_.member_is_gone, true)) return Continue();
  // The member that was asked may be the one that has just left, or lost its address.
  const bool is_silent = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
  if (is_silent && reactor_.Now() < removal_.until) {
    return again_.StartIn(kTryAgain);
  }
  std::exchange(removal_.done, nullptr)(status);
}

// A ticket that was made with a retired secret must not yield the new one.
Tickets& EtcdMetadataGroup::ValidTickets() {
  const uint64_t retirements = keyring_.keys().retirements;
  if (std::exchange(retirements_, retirements) != retirements) tickets_ = {};
  return tickets_;
}

absl::StatusOr<std::string> EtcdMetadataGroup::MakeTicket() {
  metadata::MetadataTicket ticket;
  ticket.set_etcd_is_own(supervisor_ != nullptr);
  for (const shared_log::Roster::Daemon& daemon : log_.daemons()) {
    if (daemon.runs) ticket.add_addresses(daemon.address);
  }
  if (ticket.addresses().empty()) {
    return absl::UnavailableError("this daemon has only just become the leader: try again");
  }
  for (const env::EtcdMemberHealth& member : etcd_->members()) {
    const bool is_older =
        env::ParseEtcdVersion(member.version) < env::ParseEtcdVersion(ticket.etcd_version());
    if (member.answers && (is_older || ticket.etcd_version().empty()))
      ticket.set_etcd_version(member.version);
  }
  return ValidTickets().Make(reactor_.Now(), std::move(ticket), entropy_);
}

absl::StatusOr<std::string> EtcdMetadataGroup::TakeTicket(const std::string& id) {
  const absl::StatusOr<metadata::MetadataWelcome> welcome = welcome_();
  if (!welcome.ok()) return welcome.status();
  return ValidTickets().Take(reactor_.Now(), id, *welcome, entropy_);
}

}  // namespace storpool::server
