// Commands about losses, about nodes that are to be stopped, and about the settings of the cluster.

#include "lib/metadata/state/chains/maintenance.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/health/findings.h"
#include "lib/health/metadata_health.h"
#include "lib/health/what_if.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/chains/accepted_risks.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

// Two heartbeats have not come, and soon its disks may be out.
constexpr Duration kDoubtfulSilence = Duration::Millis(2 * kHeartbeatMs + kHeartbeatMs / 2);

// Machines that were set up by hand are told by their addresses, because they may share a name.
health::Voting WithoutMachinesOf(const metadata::State& state, metadata::NodeSet nodes,
                                 const MetadataStatusAnswer& status) {
  return health::Voting(status).Lose([&](const health::Voting::Part& part) {
    const Host* host = metadata::FindHost(state.records(), part.host);
    return std::ranges::any_of(state.nodes(), [&](const auto& entry) {
      const Node& node = entry.second;
      return (nodes & metadata::OnlyNode(node.id())) != 0 &&
             (node.address().starts_with(part.ip + ":") ||
              (host != nullptr && host->has_enrollment() && node.host() == part.host));
    });
  });
}

void AddMetadataObstacles(const health::Voting& after, const MetadataStatusAnswer& status,
                          const MaintenanceMargins& margins, MaintenanceStatusAnswer& answer) {
  const int spare = after.Spare();
  if (status.stands_still()) {
    answer.add_obstacles("no chain could fail over from the node: " + status.outlook());
    answer.set_passes_by_itself(false);
  } else if (margins.has_metadata_spare_min() &&
             std::cmp_less(spare, margins.metadata_spare_min())) {
    const auto may_lead = std::ranges::count_if(after.parts(), &health::Voting::Part::may_lead);
    const bool lacks_votes = after.Votes() - health::QuorumOf(status) <= spare;
    answer.add_obstacles(
        lacks_votes && !status.etcd().empty()
            ? absl::StrCat("only ", after.Votes(),
                           " etcd members vote on other machines, and a "
                           "quorum is ",
                           health::QuorumOf(status), ": see 'metadata status'")
            : absl::StrCat("only ", may_lead, " of ", status.daemons_size(),
                           " metadata daemons run on other machines: see 'metadata status'"));
    answer.set_passes_by_itself(false);
  } else if (spare == 0 && !status.etcd_is_own() && !status.etcd().empty() &&
             after.Votes() == health::QuorumOf(status) &&
             after.Votes() == health::Voting(status).Votes()) {
    answer.add_notes(
        "etcd needs all its members that vote now: make sure that none of them runs on this "
        "machine");
  } else if (spare < 0) {
    answer.add_notes(
        "metadata needs this machine, and chains need metadata to fail over: stop the node first, "
        "and shut down the machine once 'status' shows the node as down");
  }
}

// A restricted host can break its own links, so it must not be able to hold up the administrator.
void AddCutOffGuests(const metadata::State& state, const health::Hosts& hosts,
                     const WhatIfAnswer& after, MaintenanceStatusAnswer& answer) {
  const auto has_guests = [&state](uint32_t client) {
    return !metadata::AttachedVolumes(state.records(), client).empty();
  };
  for (const std::string& name : after.cut_off_hosts()) {
    const HostInfo& info = hosts.at(name);
    if (std::ranges::none_of(info.clients(), has_guests)) continue;
    const std::string text =
        absl::StrCat("guests on ", name,
                     " may wait, because it does not reach all hosts that remain: see 'explain'");
    info.host().has_restriction() ? answer.add_notes(text) : answer.add_obstacles(text);
  }
}

}  // namespace

void Admin::AddLiveObstacles(const MaintenanceStatusRequest& request,
                             MaintenanceStatusAnswer& answer) const {
  for (const auto& [id, node] : state().nodes()) {
    const metadata::PeerFacts facts = live().node(node.id());
    const bool is_heard = facts.up && clock_.Now() - facts.last_heard < kDoubtfulSilence;
    if (is_heard || !node.up() || id == request.node()) continue;
    answer.add_obstacles(absl::StrCat(
        "node ", id, " has just stopped responding: wait until it is back or marked down"));
  }
  for (const auto& [id, record] : state().disks()) {
    const DiskRoom* room = live().room(record.disk().id());
    if (record.disk().node() != request.node() || record.disk().state() != Disk::UP ||
        room == nullptr || room->keys().fault().empty()) {
      continue;
    }
    answer.add_obstacles(absl::StrCat("disk ", id, " would stay locked: ", room->keys().fault()));
    answer.set_passes_by_itself(false);
  }
  health::Loss loss{.nodes = metadata::OnlyNode(request.node())};
  for (const Maintenance& other : state().cluster().maintenance()) {
    loss.nodes |= metadata::OnlyNode(other.node());
  }
  const health::HostsView view = ViewOfHosts();
  const health::Voting voting = WithoutMachinesOf(state(), loss.nodes, view.metadata);
  AddMetadataObstacles(voting, view.metadata, request.margins(), answer);
  // The next leader may not hear all nodes. Where metadata would stop, a note says so.
  const Node* own = state().FindNode(request.node());
  const Host* host = own == nullptr ? nullptr : metadata::FindHost(state().records(), own->host());
  if (host != nullptr && host->has_enrollment() && voting.Continues()) loss.hosts = {host->name()};
  const health::Hosts hosts = health::AllHosts(view);
  const WhatIfAnswer after = health::WhatIf(view, hosts, clock_.Now()).Answer(loss);
  if (after.survives()) return AddCutOffGuests(state(), hosts, after, answer);
  if (after.volumes(0).already()) return;
  const auto is_trash = [](const auto& volume) { return volume.name().starts_with('*'); };
  if (std::ranges::all_of(after.volumes(), is_trash)) {
    answer.add_obstacles(absl::StrCat(
        after.volumes(0).name(), " in the trash needs this node: see 'trash list', and purge it"));
    return answer.set_passes_by_itself(false);
  }
  // The log's own check counts copies. It knows neither the links nor the state of mirrors.
  if (!answer.obstacles().empty() ||
      !metadata::CheckNodeStop(state(), request.node(), request.margins()).obstacles.empty()) {
    return;
  }
  answer.add_obstacles(absl::StrCat(after.volumes(0).name(), " would stop, because ",
                                    after.causes(0), ": see 'explain'"));
}

void Admin::Call(const WhatIfRequest& request, Done<WhatIfAnswer> done) {
  const health::HostsView view = ViewOfHosts();
  const health::Hosts hosts = health::AllHosts(view);
  const health::WhatIf what_if(view, hosts, clock_.Now());
  const absl::StatusOr<health::Loss> loss = health::LossOf(request, what_if);
  if (!loss.ok()) return done(loss.status());
  WhatIfAnswer answer = what_if.Answer(*loss);
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const RiskAcceptRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  const auto tables = metadata::TablesAtRisk(state().records(), request);
  const health::HostsView view = ViewOfHosts();
  const health::Hosts hosts = health::AllHosts(view);
  RiskAcceptRequest& accept = *command.mutable_accept_risk() = request;
  accept.set_keeps_data(
      tables.ok() && health::RisksOnlyWrites(health::WhatIf(view, hosts, clock_.Now()), *tables));
  Change(std::move(command), std::move(done));
}

void Admin::Call(const MaintenanceStatusRequest& request, Done<MaintenanceStatusAnswer> done) {
  if (absl::Status s = metadata::CheckNodeIsKnown(state(), request.node()); !s.ok()) return done(s);
  const metadata::StopCheck check =
      metadata::CheckNodeStop(state(), request.node(), request.margins());
  MaintenanceStatusAnswer answer;
  answer.mutable_obstacles()->Add(check.obstacles.begin(), check.obstacles.end());
  answer.mutable_notes()->Add(check.notes.begin(), check.notes.end());
  answer.set_passes_by_itself(check.passes_by_itself);
  AddLiveObstacles(request, answer);
  answer.set_may_stop(answer.obstacles().empty());
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const MaintenanceSetRequest& request, Done<ChangeAnswer> done) {
  if (absl::Status s = metadata::CheckNodeIsKnown(state(), request.node()); !s.ok()) return done(s);
  MaintenanceStatusRequest question;
  question.set_node(request.node());
  *question.mutable_margins() = request.margins();
  MaintenanceStatusAnswer now;
  now.set_passes_by_itself(true);
  AddLiveObstacles(question, now);
  if (!now.obstacles().empty()) {
    const std::string text = absl::StrCat(
        "node ", request.node(), " may not be stopped now: ", absl::StrJoin(now.obstacles(), "; "));
    return done(now.passes_by_itself() ? metadata::BusyForNow(text) : metadata::Busy(text));
  }
  metadata::Command command;
  *command.mutable_set_maintenance()->mutable_margins() = request.margins();
  Maintenance& maintenance = *command.mutable_set_maintenance()->mutable_maintenance();
  maintenance.set_node(request.node());
  maintenance.set_started_seconds(clock_.WallSeconds());
  maintenance.set_duration_seconds(request.duration_seconds());
  maintenance.set_description(request.description());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const MaintenanceCompleteRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_complete_maintenance() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const MaintenanceListRequest&, Done<MaintenanceListAnswer> done) {
  MaintenanceListAnswer answer;
  for (const Maintenance& maintenance : state().cluster().maintenance()) {
    MaintenanceListAnswer::One& one = *answer.add_nodes();
    *one.mutable_maintenance() = maintenance;
    const Duration left = leader_.disk_losses().MaintenanceLeft(maintenance.node(), clock_.Now());
    one.set_remaining_seconds(static_cast<uint64_t>(left.millis() + 999) / 1000);
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const SettingsListRequest&, Done<SettingsListAnswer> done) {
  SettingsListAnswer answer;
  ClusterSettings& settings = *answer.mutable_settings();
  settings.set_rebuild_delay_seconds(
      static_cast<uint64_t>(leader_.disk_losses().rebuild_delay().millis() / 1000));
  settings.set_rebuild_deadline_seconds(
      static_cast<uint64_t>(metadata::RebuildDeadlineOf(state()).millis() / 1000));
  if (const auto percent = metadata::DefragmentationBudgetOf(state()))
    settings.set_defragmentation_budget_percent(*percent);
  settings.set_trash_retention_seconds(state().cluster().settings().trash_retention_seconds());
  settings.set_shared_metadata_budget_bytes(
      state().cluster().settings().shared_metadata_budget_bytes());
  settings.set_background_limit_bytes_per_second(
      state().cluster().settings().background_limit_bytes_per_second());
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const SettingsUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  ClusterSettings& settings = *command.mutable_update_settings() = request.settings();
  settings.DiscardUnknownFields();  // a later release would apply them when it replays the log
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
