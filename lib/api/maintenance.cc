// Commands about nodes that are to be stopped, and about the settings of the cluster.

#include "lib/metadata/state/chains/maintenance.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/health/metadata_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

// Two heartbeats have not come, and soon its disks may be out.
constexpr Duration kDoubtfulSilence = Duration::Millis(2 * kHeartbeatMs + kHeartbeatMs / 2);

std::string_view MachineOf(std::string_view address) {
  return address.substr(0, address.rfind(':'));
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
  const MetadataStatusAnswer daemons = StatusOfMetadata();
  const std::string_view machine = MachineOf(state().FindNode(request.node())->address());
  const int64_t elsewhere = std::ranges::count_if(daemons.daemons(), [&](const auto& daemon) {
    return daemon.runs() && MachineOf(daemon.address()) != machine;
  });
  const int64_t votes = std::ranges::count_if(daemons.etcd(), [&](const auto& member) {
    return health::Votes(member) && MachineOf(member.address()) != machine;
  });
  const int64_t spare_daemons = elsewhere - (daemons.daemons_size() / 2 + 1);
  const int64_t spare = daemons.etcd().empty()
                            ? spare_daemons
                            : std::min(spare_daemons, votes - health::QuorumOf(daemons));
  const MaintenanceMargins& margins = request.margins();
  if (daemons.stands_still()) {
    answer.add_obstacles("no chain could fail over from the node: " + daemons.outlook());
    answer.set_passes_by_itself(false);
  } else if (margins.has_metadata_spare_min() && spare < int64_t{margins.metadata_spare_min()}) {
    answer.add_obstacles(
        spare < spare_daemons
            ? absl::StrCat("only ", votes, " etcd members vote on other machines, and a quorum is ",
                           health::QuorumOf(daemons), ": see 'metadata status'")
            : absl::StrCat("only ", elsewhere, " of ", daemons.daemons_size(),
                           " metadata daemons run on other machines: see 'metadata status'"));
    answer.set_passes_by_itself(false);
  } else if (spare < 0) {
    answer.add_notes(
        "metadata needs this machine, and chains need metadata to fail over: stop the node first, "
        "and shut down the machine once 'status' shows the node as down");
  }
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
