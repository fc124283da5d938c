#include "lib/dashboard/dashboard.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/api/unanswered.h"
#include "lib/base/assign_or_return.h"
#include "lib/dashboard/gateway.h"
#include "lib/dashboard/summaries.h"
#include "lib/http/monitoring.h"
#include "lib/http/read_call.h"
#include "lib/metadata/state/core/requests.h"
#include "lib/metadata/state/errors.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::dashboard {
namespace {

using http::Response;

constexpr std::string_view kApiPrefix = "/api/", kHistoryPrefix = "/history/";
constexpr char kNoRequestId[] = "none";
constexpr Duration kRecordEvery = Duration::Seconds(10);
constexpr uint32_t kVolumesRecorded = 1000;

struct PageFile {
  std::string_view path;
  const char* type;
  const char* text;
};

constexpr std::array<PageFile, 3> kPageFiles = {{
    {
        "/",
        "text/html; charset=utf-8",
#include "lib/dashboard/page/index.html.inc"
    },
    {
        "/page.css",
        "text/css; charset=utf-8",
#include "lib/dashboard/page/page.css.inc"
    },
    {
        "/page.js",
        "text/javascript; charset=utf-8",
#include "lib/dashboard/page/page.js.inc"
    },
}};

Response FileAt(std::string_view path) {
  const auto* file = std::ranges::find(kPageFiles, path, &PageFile::path);
  if (file == kPageFiles.end()) {
    return http::PlainResponse(404, "only the dashboard at / and /metrics are served here");
  }
  return {200,
          file->text,
          file->type,
          {{"Content-Security-Policy", "default-src 'self'; img-src data:"}}};
}

// 503: nothing was done. 504: the outcome is unknown.
Response ErrorOfCall(const absl::Status& status) {
  Response response = http::ErrorOf(status);
  if (api::IsUnanswered(status)) response.status = absl::IsUnavailable(status) ? 503 : 504;
  return response;
}

Response ResponseOf(absl::StatusOr<http::Render> render, bool is_call) {
  if (!render.ok() && is_call) return ErrorOfCall(render.status());
  if (!render.ok()) {
    return http::PlainResponse(absl::IsPermissionDenied(render.status()) ? 403 : 503,
                               std::string(render.status().message()));
  }
  const json::Json json = (*render)();
  return json.is_string() ? http::MetricsResponse(json.get<std::string>())
                          : Response{200, json::JsonText(json)};
}

// A proxy may rewrite Host, so the browser's own judgment comes first. It sends that only to
// localhost and over HTTPS.
bool IsFromOwnOrigin(const http::Head& head) {
  if (!head.fetch_site.empty()) return head.fetch_site == "same-origin";
  return head.origin.empty() || head.origin == "http://" + head.host ||
         head.origin == "https://" + head.host;
}

// Runs `then` if the caller may send `request`.
template <class Request, class Then>
http::Run After(Request request, Then then) {
  return [request = std::move(request), then = std::move(then)](api::Commands& commands,
                                                                http::Finish finish) mutable {
    const metadata::Caller caller = finish.caller();
    auto take = [&commands, then = std::move(then), finish = std::move(finish)](
                    const absl::StatusOr<api::AnswerOf<Request>>& answer) mutable {
      if (!answer.ok()) return finish(answer.status());
      then (*answer)(commands, std::move(finish));
    };
    commands.Call(request, {std::move(take), caller});
  };
}

http::Run Show(History::Series series) {
  return [series = std::move(series)](api::Commands&, http::Finish finish) mutable {
    finish(http::Render([series = std::move(series)] { return JsonOf(series); }));
  };
}

}  // namespace

std::optional<Response> CheckHead(const http::Head& head) {
  if (head.method == http::Method::kGet) return std::nullopt;
  if (head.method != http::Method::kPost || !http::PathOf(head).starts_with(kApiPrefix)) {
    return http::PlainResponse(405, "this endpoint is read-only");
  }
  // A browser sends a saved password with any site's form, but such a header only if we allow it.
  const std::string& id = head.request_id;
  if (IsFromOwnOrigin(head) && !id.empty() && id.size() <= metadata::kRequestIdBytesMax &&
      std::ranges::all_of(id, absl::ascii_isalnum)) {
    return std::nullopt;
  }
  return http::ErrorResponse(403, "forbidden",
                             "only the dashboard's own page may send this; behind a proxy, use "
                             "HTTPS or pass the header Host on",
                             false);
}

Dashboard::Dashboard(env::Reactor& reactor, api::Commands& guarded, api::Commands& own,
                     ReadAudit read_audit)
    : reactor_(reactor),
      guarded_(guarded),
      own_(own),
      read_audit_(std::move(read_audit)),
      timer_(reactor, [this] { Record(); }) {
  timer_.StartIn(kRecordEvery);
}

void Dashboard::Record() {
  timer_.StartIn(kRecordEvery);
  if (std::exchange(is_recording_, true)) return;
  TrafficListRequest request;
  request.set_volumes_max(kVolumesRecorded);
  own_.Call(request, [this](absl::StatusOr<TrafficListAnswer> traffic) {
    if (is_recording_ = traffic.ok() && timer_.active(); !is_recording_) return;
    own_.Call(DiskListRequest(),
              [this, traffic = *std::move(traffic)](const absl::StatusOr<DiskListAnswer>& disks) {
                is_recording_ = false;
                if (disks.ok()) history_.Add(reactor_.clock().WallSeconds(), traffic, *disks);
              });
  });
}

// `subject` is "cluster", "disk/ID" or "volume/GLOBALID".
http::Run Dashboard::AskForHistory(std::string_view subject) const {
  const std::string id(subject.substr(subject.find('/') + 1));
  if (subject.starts_with("volume/")) {
    TrafficListRequest request;
    request.set_volume("~" + id);
    return After(request, [this, id](const auto&) { return Show(history_.OfVolume(id)); });
  }
  // No project may ask for the settings.
  return After(SettingsListRequest(), [this, id, is_all = subject == "cluster"](const auto&) {
    return Show(is_all ? history_.OfCluster() : history_.OfDisk(id));
  });
}

// The caller's own request to this daemon shows that it may read the log.
http::Run Dashboard::AskForAudit(std::string address, std::string page) const {
  auto read = [this, address = std::move(address),
               page = std::move(page)](const MetadataStatusAnswer& status) -> http::Run {
    const bool is_daemon =
        std::ranges::count(status.daemons(), address, &MetadataStatusAnswer::Daemon::address) > 0;
    return [=, this](api::Commands&, http::Finish finish) {
      if (!is_daemon) return finish(metadata::ObjectDoesNotExist("no such metadata daemon"));
      AuditListRequest request;
      request.set_page(page);
      const metadata::Caller caller = finish.caller();
      auto take = [finish = std::move(finish)](absl::StatusOr<AuditListAnswer> lines) mutable {
        if (!lines.ok()) return finish(lines.status());
        finish(http::Render([lines = *std::move(lines)] { return JsonOfMessage(lines); }));
      };
      read_audit_(address, request, {std::move(take), caller});
    };
  };
  return After(AuditListRequest(), [read = std::move(read)](const auto&) {
    return After(MetadataStatusRequest(), read);
  });
}

http::Run Dashboard::ReadGet(std::string_view path) const {
  if (path.starts_with(kHistoryPrefix)) return AskForHistory(path.substr(kHistoryPrefix.size()));
  return AskForSummary(path, reactor_.clock());
}

absl::StatusOr<http::Run> Dashboard::ReadPost(const http::Request& request, bool has_token) const {
  const std::string_view method = http::PathOf(request.head).substr(kApiPrefix.size());
  GatewayCall call;
  if (method == "Audit") {
    SP_ASSIGN_OR_RETURN(const json::Json body, json::ParseJson(request.body));
    const auto text = [&body](const char* key) {
      return body.contains(key) && body[key].is_string() ? body[key].get<std::string>() : "";
    };
    call.run = AskForAudit(text("daemon"), text("page"));
  } else {
    SP_ASSIGN_OR_RETURN(call, ReadGatewayCall(method, request.body));
  }
  if (has_token || !(call.is_change || method == "Audit")) return std::move(call.run);
  return absl::PermissionDeniedError(
      "this needs a token; 'storpoolctl token NAME create role operate' creates one");
}

void Dashboard::Serve(const http::Request& request, metadata::Caller caller, http::Reply reply) {
  const bool is_call = request.head.method == http::Method::kPost;
  const bool has_token = caller.visitor()->key() == metadata::Visitor::TOKEN;
  absl::StatusOr<http::Run> run =
      is_call ? ReadPost(request, has_token) : ReadGet(http::PathOf(request.head));
  if (!run.ok() || *run == nullptr) {
    return reply([response = run.ok() ? FileAt(http::PathOf(request.head))
                                      : ErrorOfCall(run.status())] { return response; });
  }
  if (is_call && request.head.request_id != kNoRequestId) {
    caller = caller.WithRequestId(request.head.request_id);
  }
  auto answer = [is_call, reply = std::move(reply)](absl::StatusOr<http::Render> render) mutable {
    reply([is_call, render = std::move(render)]() mutable {
      return ResponseOf(std::move(render), is_call);
    });
  };
  reactor_.Post([this, run = *std::move(run),
                 finish = http::Finish(std::move(answer), std::move(caller))]() mutable {
    run(guarded_, std::move(finish));
  });
}

}  // namespace storpool::dashboard
