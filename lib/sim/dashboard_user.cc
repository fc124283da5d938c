#include "lib/sim/dashboard_user.h"

#include <array>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/dashboard/dashboard.h"
#include "lib/json/json.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr char kViewer[] = "viewer", kTenant[] = "tenant";  // tokens; the latter's project, too
constexpr uint64_t kPauseMillisMax = 1500;
constexpr uint64_t kStepsPerVolume = 4;

}  // namespace

absl::Status DashboardUser::Start() {
  metadata::Command lock;
  lock.mutable_lock();
  SP_RETURN_IF_ERROR(cluster_.metadata().Do(lock).status());
  ProjectCreateRequest project;
  project.set_name(kTenant);
  project.set_prefix("page");
  SP_RETURN_IF_ERROR(RunCommand(cluster_, project));
  for (const std::string name : {kViewer, kTenant}) {
    metadata::Command create;
    metadata::TokenRecord& record = *create.mutable_create_token();
    record.set_digest(name);
    record.mutable_token()->set_name(name);
    record.mutable_token()->set_role(name == kViewer ? ACCESS_ROLE_READ : ACCESS_ROLE_OPERATE);
    if (name == kTenant) record.mutable_token()->set_project(kTenant);
    SP_RETURN_IF_ERROR(cluster_.metadata().Do(create).status());
  }
  runs_ = true;
  return absl::OkStatus();
}

// Creating and deleting fail if they are done twice.
DashboardUser::Request DashboardUser::NextChange() const {
  static constexpr std::array<std::pair<const char*, const char*>, kStepsPerVolume> kSteps = {{
      {"VolumeCreate", R"(, "sizeBytes": 1048576, "templateName": "t")"},
      {"VolumeUpdate", R"(, "sizeBytes": 2097152)"},
      {"VolumeUpdate", R"(, "limits": {"iops": 1000})"},
      {"VolumeDelete", ""},
  }};
  const auto& [method, fields] = kSteps[step_ % kStepsPerVolume];
  return {kTenant, absl::StrCat("/api/", method),
          absl::StrCat(R"({"name": "page)", step_ / kStepsPerVolume, "\"", fields, "}"),
          absl::StrCat("change", step_)};
}

DashboardUser::Request DashboardUser::AnyView() {
  const std::array<Request, 12> views = {{
      {kViewer, "/state"},
      {kViewer, "/volumes"},
      {kViewer, "/snapshots"},
      {kViewer, "/metrics"},
      {kViewer, "/history/cluster"},
      {kViewer, "/api/TrafficList", R"({"volume": "v"})"},
      {kViewer, "/api/VolumeDescribe", R"({"name": "v"})"},
      {kViewer, "/api/VolumeDelete", R"({"name": "v"})", "refused", 403},
      {kTenant, "/volumes"},
      {kTenant, "/api/TrafficList", "{}"},
      {kTenant, "/api/TrafficList", R"({"volume": "v"})", "none", 404},
      {kTenant, "/history/cluster", "", "none", 403},
  }};
  return views[random_.Below(views.size())];
}

std::shared_ptr<DashboardUser::Answer> DashboardUser::Send(const Request& request) {
  auto answer = std::make_shared<Answer>();
  answer->life = cluster_.metadata().life();
  http::Request sent;
  sent.head.method = request.body.empty() ? http::Method::kGet : http::Method::kPost;
  sent.head.target = request.path;
  sent.head.request_id = request.id;
  sent.body = request.body;
  if (cluster_.site().seams.from_page) cluster_.site().seams.from_page(sent.head.request_id);
  auto visitor = std::make_shared<metadata::Visitor>();
  visitor->set_key(metadata::Visitor::TOKEN);
  visitor->set_token_digest(request.token);
  const auto take = [answer](http::MakeResponse make) {
    http::Response response = make();
    answer->came = true;
    answer->code = response.status;
    answer->body = std::move(response.body);
  };
  cluster_.metadata().dashboard().Serve(sent, metadata::Caller().As(std::move(visitor)), take);
  return answer;
}

bool DashboardUser::Check(const Request& request, const Answer& answer) {
  const bool is_busy = absl::StrContains(answer.body, R"("name":"busy")");
  if (!answer.came || answer.code == 503 || answer.code == 504 || is_busy) return false;
  // A refusal names the volume that the request has named.
  const bool repeats = answer.code == 404 && absl::StrContains(request.body, R"("v")");
  const bool sees_others =
      request.token == kTenant && !repeats && absl::StrContains(answer.body, R"("name":"v")");
  if (answer.code == request.expected && !sees_others) return true;
  verdict_.Update(absl::InternalError(absl::StrCat("dashboard: ", request.token, " sends ",
                                                   request.path, " ", request.body, ", and gets ",
                                                   answer.code, " ", answer.body)));
  return false;
}

void DashboardUser::Look() {
  SimMetadata& metadata = cluster_.metadata();
  const Instant now = cluster_.world().now();
  if (!runs_ || now < next_ || !metadata.ready() || cluster_.commands_paused()) return;
  next_ = now + Duration::Millis(static_cast<int64_t>(random_.Below(kPauseMillisMax)));
  if (viewed_ == nullptr || viewed_->came || viewed_->IsLost(metadata)) {
    if (viewed_ != nullptr) Check(view_, *viewed_);
    view_ = AnyView();
    viewed_ = Send(view_);
  }
  if (changed_ != nullptr && !changed_->came && !changed_->IsLost(metadata)) return;
  // Every other answer is taken for lost.
  if (changed_ != nullptr && Check(NextChange(), *changed_) && random_.OneIn(1, 2)) {
    ++step_;
    ++cluster_.site().work[Feature::kDashboard];
    runs_ = !is_finishing_ || step_ % kStepsPerVolume != 0;
  }
  if (runs_) changed_ = Send(NextChange());
}

absl::Status DashboardUser::Finish() {
  is_finishing_ = true;
  SP_RETURN_IF_ERROR(AwaitThat(cluster_, "the dashboard has deleted its last volume",
                               [this] { return !runs_ || !verdict_.ok(); }));
  SP_RETURN_IF_ERROR(verdict_);
  std::shared_ptr<Answer> history;
  return AwaitThat(cluster_, "the dashboard has a history of the stored data", [&] {
    if (history != nullptr && !history->came && !history->IsLost(cluster_.metadata())) return false;
    if (history != nullptr && history->code == 200) {
      const json::Json points = json::ParseJson(history->body).value();
      if (!points.empty() && points.back()["stored"] > 0) return true;
    }
    history = Send({kViewer, "/history/cluster"});
    return false;
  });
}

}  // namespace storpool::sim
