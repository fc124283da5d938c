#include "lib/http/status_page.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>
#include <tuple>
#include <utility>

#include "lib/backup/admin/calls.h"
#include "lib/http/call.h"
#include "lib/http/monitoring.h"
#include "lib/json/backups.h"
#include "lib/json/dashboard.h"
#include "lib/metrics/metrics.h"
#include "lib/metrics/of_backups.h"

namespace storpool::http {
namespace {

struct PageFile {
  std::string_view path;
  const char* type;
  const char* text;
};

constexpr std::array<PageFile, 3> kPageFiles = {{
    {
        "/",
        "text/html; charset=utf-8",
#include "lib/http/page/index.html.inc"
    },
    {
        "/page.css",
        "text/css; charset=utf-8",
#include "lib/http/page/page.css.inc"
    },
    {
        "/page.js",
        "text/javascript; charset=utf-8",
#include "lib/http/page/page.js.inc"
    },
}};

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

// The text travels as a string of JSON.
Run AskForMetrics(const env::Clock& clock) {
  return [&clock](api::Commands& commands, Finish finish) {
    if (!commands.runs_here())
      return finish(Render([] { return Json(metrics::TextOfFollower()); }));
    WithBackups(clock, AskLeaderForMetrics)(commands, std::move(finish));
  };
}

// nullptr: the path needs nothing from metadata.
Run AskFor(std::string_view path, const env::Clock& clock) {
  if (path == "/metrics") return AskForMetrics(clock);
  if (path == "/backups") return WithBackups(clock, ShowBackups);
  if (path == "/space") return Ask<SpaceListAnswer>(SpaceListRequest(), json::DashboardSpace);
  if (path == "/volumes") {
    return AskAll<VolumeListAnswer, VolumeStatusAnswer, AttachListAnswer>(
        std::tuple(VolumeListRequest(), VolumeStatusRequest(), AttachListRequest()),
        json::DashboardVolumes);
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

Response ResponseOf(absl::StatusOr<Render> render) {
  if (!render.ok()) return PlainResponse(503, std::string(render.status().message()));
  const Json json = (*render)();
  return json.is_string() ? MetricsResponse(json.get<std::string>())
                          : Response{200, json::JsonText(json)};
}

Response ResponseOf(std::string_view path) {
  const auto* file = std::ranges::find(kPageFiles, path, &PageFile::path);
  if (file == kPageFiles.end())
    return PlainResponse(404, "only the dashboard at / and /metrics are served here");
  return {200,
          file->text,
          file->type,
          {{"Content-Security-Policy", "default-src 'self'; img-src data:"}}};
}

}  // namespace

void ServeStatusPage(const Head& head, metadata::Caller caller, env::Reactor& reactor,
                     api::Commands& commands, Reply reply) {
  const std::string_view path = PathOf(head);
  Run run = AskFor(path, reactor.clock());
  if (run == nullptr) {
    return reply([response = ResponseOf(path)] { return response; });
  }
  auto answer = [reply = std::move(reply)](absl::StatusOr<Render> render) mutable {
    reply([render = std::move(render)]() mutable { return ResponseOf(std::move(render)); });
  };
  reactor.Post([&commands, run = std::move(run),
                finish = Finish(std::move(answer), std::move(caller))]() mutable {
    run(commands, std::move(finish));
  });
}

}  // namespace storpool::http
