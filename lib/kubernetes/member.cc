#include "lib/kubernetes/member.h"

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/host/leave.h"
#include "lib/kubernetes/files.h"
#include "lib/remedy/refusal.h"

namespace storpool::kubernetes {
namespace {

bool IsRemoved(const host::HostLayout& layout, const host::HostConfig& config) {
  constexpr int64_t kTimeoutMs = 1000;
  if (config.cluster.is_restricted()) {
    return !host::IsStillMember(layout, config, kTimeoutMs).value_or(true);
  }
  // Restored metadata may not know a storage host, and still needs its disks.
  HostListRequest request;
  request.set_name(config.name);
  const auto list = host::ConnectAsHost(layout, config)->Ask(request, kTimeoutMs);
  return list.ok() && !list->hosts().empty() && list->hosts(0).host().state() == Host::REMOVED;
}

}  // namespace

absl::Status WritePodSettings(const PodOptions& options, const host::HostLayout& layout,
                              const server::Settings& defaults) {
  std::string text = "# Written at each start of the pod. Use the chart's value \"settings\".\n";
  for (const auto& [key, value] : defaults) {
    SP_ASSIGN_OR_RETURN(const std::string line, host::SettingLine(key, value));
    text += line;
  }
  server::FileSettings checked;
  SP_RETURN_IF_ERROR(server::AddSettings(options.settings, "the value settings", "", checked));
  absl::StrAppend(&text, options.settings);
  absl::StripTrailingAsciiWhitespace(&text);
  const std::string path = PodSettingsPath(layout);
  if (ReadText(path) == text) return absl::OkStatus();  // also on a full file system
  SP_RETURN_IF_ERROR(host::MakeOpenDirectory(layout.settings + ".d"));
  return env::WriteFileDurably(path, text + "\n");
}

std::function<void(const std::string& step)> StepsTo(env::LogSink& log) {
  return [&log](const std::string& step) { log.Log(env::LogLevel::kInfo, kComponent, step); };
}

host::HostSetupOptions SetupOptionsFor(const std::string& name, env::LogSink& log) {
  host::HostSetupOptions setup;
  setup.name = name;
  setup.front_ends = false;
  setup.on_step = StepsTo(log);
  setup.on_warning = [&log](const std::string& text) {
    log.Log(env::LogLevel::kWarning, kComponent, text);
  };
  return setup;
}

absl::Status CheckNotRemoved(const host::HostLayout& layout, const host::HostConfig& config) {
  if (!IsRemoved(layout, config)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "host ", config.name, " was removed from its cluster, or revoked; take the node out of the ",
      "chart's values, or let it join again: once 'storpoolctl host ", config.name,
      " remove' has finished, run 'storpoolctl host ", config.name, " forget', and in this pod '",
      layout.Command("leave force"), "'"));
}

absl::Status InChartTerms(const absl::Status& status) {
  return remedy::RenderForCaller(status, remedy::RunnerOfProcess());
}

absl::Status WithWayToLeave(const host::HostLayout& layout, const absl::Status& cause) {
  if (cause.ok()) return cause;
  return absl::AlreadyExistsError(
      absl::StrCat(cause.message(), "; correct the chart's values, or give up that cluster: run '",
                   layout.Command("leave force"), "' in this pod"));
}

}  // namespace storpool::kubernetes
