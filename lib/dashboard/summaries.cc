#include "lib/dashboard/summaries.h"

#include <tuple>
#include <utility>

#include "lib/backup/admin/calls.h"
#include "lib/json/backups.h"
#include "lib/json/dashboard.h"
#include "lib/metrics/metrics.h"
#include "lib/metrics/of_backups.h"

namespace storpool::dashboard {
namespace {

using http::Ask;
using http::AskAll;
using http::Finish;
using http::Render;
using http::Run;
using json::Json;

// Continues with what `then` makes of the status of backups.
Run WithBackups(const env::Clock& clock, Run (*then)(BackupStatusAnswer, int64_t now_seconds)) {
  return [&clock, then](api::Commands& commands, Finish finish) {
    metadata::Caller caller = finish.caller();
    auto take = [&clock, &commands, then,
                 finish = std::move(finish)](absl::StatusOr<BackupStatusAnswer> status) mutable {
      if (!status.ok()) return finish(status.status());
      then(*std::move(status), clock.WallSeconds())(commands, std::move(finish));
    };
    backup::Call(commands, BackupStatusRequest(), {std::move(take), std::move(caller)});
  };
}

Run ShowBackups(BackupStatusAnswer status, int64_t now_seconds) {
  constexpr size_t kVolumesShown = 10;
  return [status = std::move(status), now_seconds](api::Commands&, Finish finish) {
    finish(Render([=] { return json::JsonOf(status, now_seconds, kVolumesShown); }));
  };
}

Run AskLeaderForMetrics(BackupStatusAnswer backups, int64_t now_seconds) {
  return AskAll<StatusAnswer, ServiceListAnswer, DiskListAnswer, GovernorStatusAnswer,
                MaintenanceListAnswer, TemplateListAnswer, HostListAnswer, ProjectListAnswer>(
      std::tuple(StatusRequest(), ServiceListRequest(), DiskListRequest(), GovernorStatusRequest(),
                 MaintenanceListRequest(), TemplateListRequest(), HostListRequest(),
                 ProjectListRequest()),
      [backups = std::move(backups), now_seconds](const auto&... answers) {
        return metrics::TextOfLeader(answers...) + metrics::TextOfBackups(backups, now_seconds);
      });
}

Run AskForMetrics(const env::Clock& clock) {
  return [&clock](api::Commands& commands, Finish finish) {
    if (!commands.runs_here())
      return finish(Render([] { return Json(metrics::TextOfFollower()); }));
    WithBackups(clock, AskLeaderForMetrics)(commands, std::move(finish));
  };
}

}  // namespace

Run AskForSummary(std::string_view path, const env::Clock& clock) {
  if (path == "/metrics") return AskForMetrics(clock);
  if (path == "/backups") return WithBackups(clock, ShowBackups);
  if (path == "/space") return Ask<SpaceListAnswer>(SpaceListRequest(), json::DashboardSpace);
  if (path == "/volumes") {
    return AskAll<VolumeListAnswer, VolumeStatusAnswer, AttachListAnswer>(
        std::tuple(VolumeListRequest(), VolumeStatusRequest(), AttachListRequest()),
        json::DashboardVolumes);
  }
  if (path == "/snapshots") {
    return AskAll<VolumeListAnswer, VolumeListAnswer>(
        std::tuple(VolumeListRequest(), SnapshotListRequest()), json::DashboardSnapshots);
  }
  if (path != "/state") return nullptr;
  return AskAll<StatusAnswer, DiskListAnswer, GovernorStatusAnswer, TrafficListAnswer,
                ServiceListAnswer, TemplateListAnswer, MetadataStatusAnswer, HostListAnswer,
                ProjectListAnswer>(
      std::tuple(StatusRequest(), DiskListRequest(), GovernorStatusRequest(), TrafficListRequest(),
                 ServiceListRequest(), TemplateListRequest(), MetadataStatusRequest(),
                 HostListRequest(), ProjectListRequest()),
      json::DashboardState);
}

}  // namespace storpool::dashboard
