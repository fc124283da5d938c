#include "lib/kubernetes/drives.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/posix/durable_file.h"
#include "lib/host/disks.h"
#include "lib/host/growth.h"
#include "lib/kubernetes/files.h"
#include "lib/kubernetes/member.h"

namespace storpool::kubernetes {
namespace {

std::string RecordPath(const host::HostLayout& layout) { return layout.state + "/drives"; }

absl::Status Record(const host::HostLayout& layout, const std::set<std::string>& paths) {
  const std::string text = absl::StrJoin(paths, "\n");
  if (ReadText(RecordPath(layout)) == text) return absl::OkStatus();
  return env::WriteFileDurably(RecordPath(layout), text + "\n");
}

std::set<std::string> PathsOf(const std::vector<embed::HostDrive>& drives) {
  std::set<std::string> paths;
  for (const embed::HostDrive& drive : drives) paths.insert(drive.path);
  return paths;
}

std::set<std::string> TakenPaths(const host::HostLayout& layout) {
  return absl::StrSplit(ReadText(RecordPath(layout)), '\n', absl::SkipEmpty());
}

std::set<std::string> FindReplacements(const host::HostLayout& layout,
                                       const host::HostConfig& config,
                                       const std::vector<embed::HostDrive>& drives) {
  const auto is_there = [&config](const std::string& path) {
    return embed::DiskAt(path).cluster == config.cluster.uuid;
  };
  std::set<std::string> blank;
  if (std::ranges::count_if(config.disks, is_there) >= std::ssize(drives)) return blank;
  for (const embed::HostDrive& drive : drives) {
    const auto found = host::InspectHostDisks({drive}, config.cluster.uuid, layout);
    if (found.ok() && found->front().verdict.is_blank()) blank.insert(drive.path);
  }
  return blank;
}

}  // namespace

absl::Status NoticeReplacedDrives(const host::HostLayout& layout, const host::HostConfig& config,
                                  const std::vector<embed::HostDrive>& drives) {
  // A drive that hangs must not keep the host from starting.
  env::BackgroundCall<std::set<std::string>> search(
      [=] { return FindReplacements(layout, config, drives); });
  if (!search.HasEnded(Duration::Seconds(90))) return absl::OkStatus();
  std::set<std::string> taken = TakenPaths(layout);
  for (const std::string& path : search.Take()) taken.erase(path);
  return Record(layout, taken);
}

absl::Status RecordDrives(const host::HostLayout& layout,
                          const std::vector<embed::HostDrive>& drives) {
  return Record(layout, PathsOf(drives));
}

absl::Status AddNewDrives(const host::HostLayout& layout, const host::HostConfig& config,
                          const std::vector<embed::HostDrive>& drives, env::LogSink& log) {
  if (!host::PathExists(layout.activated())) {
    SP_RETURN_IF_ERROR(host::PlaceHostDisks(layout, config, config.disks));
    SP_RETURN_IF_ERROR(env::WriteFileDurably(layout.activated(), ""));
  }
  std::set<std::string> taken = TakenPaths(layout);
  std::erase_if(taken, [named = PathsOf(drives)](auto& path) { return !named.contains(path); });
  SP_RETURN_IF_ERROR(Record(layout, taken));
  absl::Status first_error;
  for (const embed::HostDrive& drive : drives) {
    if (taken.contains(drive.path)) continue;
    const absl::Status added = host::AddHostDisk(layout, drive, StepsTo(log));
    first_error.Update(added);
    if (added.ok()) taken.insert(drive.path);
    SP_RETURN_IF_ERROR(Record(layout, taken));
  }
  return first_error;
}

absl::Status DropForgottenDrives(const host::HostLayout& layout, rpc::AdminClient& admin) {
  if (!host::PathExists(layout.activated())) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(host::HostConfig config, host::LoadHostConfig(layout));
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin.Ask(DiskListRequest(), kCallMs));
  std::multiset<std::string> known;
  for (const DiskInfo& info : list.disks()) {
    if (info.disk().node() == config.id) known.insert(host::ResolvedDiskPath(info.device().path()));
  }
  const size_t dropped = std::erase_if(config.disks, [&known](const std::string& path) {
    return !known.contains(host::ResolvedDiskPath(path));
  });
  // A disk without a path of its own may come back at one of the others.
  if (dropped == 0 || known.empty() || config.disks.size() != known.size()) return absl::OkStatus();
  return host::ChangeHostSettings(layout,
                                  {{"STORPOOL_NODE_DISKS", absl::StrJoin(config.disks, ",")}});
}

}  // namespace storpool::kubernetes
