#include "lib/http/status_page.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>
#include <tuple>
#include <utility>

#include "lib/http/call.h"
#include "lib/http/monitoring.h"
#include "lib/json/disks.h"
#include "lib/json/health.h"
#include "lib/json/services.h"
#include "lib/metrics/metrics.h"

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

Json StateOfPage(const StatusAnswer& status, const DiskListAnswer& disks,
                 const GovernorStatusAnswer& governor, const TrafficListAnswer& traffic) {
  Json state = json::JsonOf(traffic);
  state["status"] = json::JsonOf(status);
  state["capacity"] = json::JsonOf(status.capacity());
  state["governor"] = json::JsonOf(governor);
  state["findings"] = Json::array();
  for (const Finding& finding : status.findings())
    state["findings"].push_back(json::JsonOf(finding));
  state["disks"] = Json::array();
  for (const DiskInfo& info : disks.disks()) {
    const Disk& disk = info.disk();
    state["disks"].push_back({{"id", disk.id()},
                              {"node", disk.node()},
                              {"class", disk.device_class()},
                              {"status", disk.state() != Disk::UP    ? "out"
                                         : info.chains_syncing() > 0 ? "syncing"
                                                                     : "up"},
                              {"usable", info.usable_bytes()},
                              {"stored", info.stored_bytes()},
                              {"perSecond", json::JsonOf(info.rates())}});
  }
  return state;
}

Run AskForState() {
  return AskAll<StatusAnswer, DiskListAnswer, GovernorStatusAnswer, TrafficListAnswer>(
      std::tuple(StatusRequest(), DiskListRequest(), GovernorStatusRequest(), TrafficListRequest()),
      StateOfPage);
}

// The text travels as a string of JSON.
Run AskForMetrics() {
  return [](api::Commands& commands, Finish finish) {
    if (!commands.runs_here())
      return finish(Render([] { return Json(metrics::TextOfFollower()); }));
    AskAll<StatusAnswer, ServiceListAnswer, DiskListAnswer, GovernorStatusAnswer,
           MaintenanceListAnswer>(
        std::tuple(StatusRequest(), ServiceListRequest(), DiskListRequest(),
                   GovernorStatusRequest(), MaintenanceListRequest()),
        metrics::TextOfLeader)(commands, std::move(finish));
  };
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
  if (path != "/state" && path != "/metrics") {
    return reply([response = ResponseOf(path)] { return response; });
  }
  auto answer = [reply = std::move(reply)](absl::StatusOr<Render> render) mutable {
    reply([render = std::move(render)]() mutable { return ResponseOf(std::move(render)); });
  };
  reactor.Post([&commands, run = path == "/state" ? AskForState() : AskForMetrics(),
                finish = Finish(std::move(answer), std::move(caller))]() mutable {
    run(commands, std::move(finish));
  });
}

}  // namespace storpool::http
