#include "lib/host/leave.h"

#include <algorithm>
#include <filesystem>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/host/daemons.h"
#include "lib/server/config/history_file.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::host {
namespace {

absl::Status CheckMayLeave(const HostLayout& layout) {
  const absl::StatusOr<HostConfig> config = LoadHostConfig(layout);
  const absl::StatusOr<bool> is_member =
      config.ok() ? IsStillMember(layout, *config, /*timeout_ms=*/10'000) : config.status();
  if (is_member.ok() && !*is_member) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      is_member.ok() ? absl::StrCat("cluster ", config->cluster.name,
                                    " still uses this host; run 'storpoolctl host ", config->name,
                                    " remove' first")
                     : "the cluster cannot be asked whether it still uses this host; start it",
      ", or add 'force' to leave anyway"));
}

// /etc and /var may be different file systems.
absl::Status MoveInto(const std::string& directory, const std::filesystem::path& path) {
  const std::filesystem::path target = directory / path.filename();
  std::error_code error;
  std::filesystem::rename(path, target, error);
  if (error == std::errc::cross_device_link && std::filesystem::copy_file(path, target, error)) {
    std::filesystem::remove(path, error);
  }
  if (!error) return env::SyncDirectoryOf(path);
  return absl::ErrnoToStatus(error.value(), "cannot move " + path.string());
}

}  // namespace

absl::StatusOr<bool> IsStillMember(const HostLayout& layout, const HostConfig& config,
                                   int64_t timeout_ms) {
  if (config.cluster.is_restricted()) {
    const absl::Status known =
        ConnectAsHost(layout, config)->Ask(RestrictedJoinRequest(), timeout_ms).status();
    if (known.ok() || absl::IsNotFound(known)) return known.ok();
    return known;
  }
  const auto list = ConnectAsHost(layout, config)->Ask(HostListRequest(), timeout_ms);
  if (!list.ok()) return list.status();
  return std::ranges::any_of(list->hosts(), [&config](const HostInfo& info) {
    return info.host().name() == config.name && info.host().state() != Host::REMOVED;
  });
}

absl::StatusOr<std::string> LeaveCluster(const HostLayout& layout, bool force) {
  std::vector<std::string> paths = {layout.activated(),  layout.staging(),
                                    layout.metadata(),   layout.own_settings,
                                    layout.cluster_file, layout.cluster_file + ".new"};
  std::erase_if(paths, [](const std::string& path) { return !PathExists(path); });
  if (paths.empty()) return "";
  if (!force) SP_RETURN_IF_ERROR(CheckMayLeave(layout));
  SP_RETURN_IF_ERROR(CheckDaemonsAreStopped(layout));
  if (UsesSystemd(layout)) SP_RETURN_IF_ERROR(DisableSystemdDaemons());
  // They would make this host stop a cluster that did not take part in its last restore.
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(layout.state, ignored)) {
    if (entry.path().filename().string().starts_with(server::kHistoryFilePrefix))
      paths.push_back(entry.path());
  }
  std::string archive;
  for (int number = 1; archive.empty() || PathExists(archive); ++number) {
    archive = absl::StrCat(layout.state, "/former", number);
  }
  SP_RETURN_IF_ERROR(embed::MakeFolder(archive));
  for (const std::string& path : paths) SP_RETURN_IF_ERROR(MoveInto(archive, path));
  return archive;
}

}  // namespace storpool::host
