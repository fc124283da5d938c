#include "lib/kubernetes/drives.h"

#include <algorithm>
#include <map>
#include <set>
#include <sstream>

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

// The disks that the cluster had at the node's paths, as of a generation of its metadata.
struct SeenDisks {
  static std::string FileIn(const host::HostLayout& layout) { return layout.state + "/seen-disks"; }

  static SeenDisks Load(const host::HostLayout& layout) {
    SeenDisks seen;
    std::istringstream text(ReadText(FileIn(layout)));
    text >> seen.generation;
    uint64_t store = 0;
    for (std::string path; text >> store && text.ignore() && std::getline(text, path);) {
      seen.stores[path] = store;
    }
    return seen;
  }

  absl::Status Save(const host::HostLayout& layout) const {
    std::string text = absl::StrCat(generation);
    for (const auto& [path, store] : stores) absl::StrAppend(&text, "\n", store, " ", path);
    if (ReadText(FileIn(layout)) == text) return absl::OkStatus();
    return env::WriteFileDurably(FileIn(layout), text + "\n");
  }

  uint64_t generation = 0;
  std::map<std::string, uint64_t> stores;
};

// 0 if the drive has no disk, or does not answer.
uint64_t StoreAt(const std::string& path) {
  env::BackgroundCall<uint64_t> read([path] { return embed::DiskAt(path).id; });
  return read.HasEnded(Duration::Seconds(5)) ? read.Take() : 0;
}

bool IsSamePath(const std::string& one, const std::string& other) {
  return !one.empty() && host::ResolvedDiskPath(one) == host::ResolvedDiskPath(other);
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
  SeenDisks before = SeenDisks::Load(layout), now;
  if (list.generation() < before.generation) before.stores.clear();
  now.generation = list.generation();
  std::set<uint64_t> known;
  std::vector<std::string> known_paths;
  for (const DiskInfo& info : list.disks()) {
    known.insert(info.disk().store());
    if (info.disk().node() != config.id) continue;
    known_paths.push_back(info.device().path());
    for (const std::string& path : config.disks) {
      const bool is_better = info.disk().state() == Disk::UP || !now.stores.contains(path);
      if (is_better && IsSamePath(info.device().path(), path))
        now.stores[path] = info.disk().store();
    }
  }
  std::set<uint64_t> forgotten;
  for (const auto& [path, store] : before.stores) {
    if (!known.contains(store)) forgotten.insert(store);
  }
  if (!forgotten.empty()) {
    SP_ASSIGN_OR_RETURN(const StatusAnswer status, admin.Ask(StatusRequest(), kCallMs));
    if (std::ranges::count(status.findings(), "restoring", &Finding::kind) > 0)
      return now.Save(layout);
  }
  std::vector<std::string> kept;
  for (const std::string& path : config.disks) {
    const auto seen = before.stores.find(path);
    // Names pass between drives, so what a drive holds decides. If it cannot say, its path does,
    // unless a disk without a path may come back there.
    const uint64_t store = forgotten.empty() ? 0 : StoreAt(path);
    const bool was_forgotten = seen != before.stores.end() && forgotten.contains(seen->second);
    const bool is_free = !now.stores.contains(path) && std::ranges::count(known_paths, "") == 0;
    if (store != 0 ? forgotten.contains(store) : was_forgotten && is_free) continue;
    kept.push_back(path);
    if (seen != before.stores.end() && store == 0) now.stores.insert(*seen);
  }
  if (kept.empty()) {  // Disks that were added by command take the place of the last one.
    std::erase(known_paths, "");
    kept = known_paths;
  }
  // The record stays until the drive can be dropped.
  if (kept.empty()) return absl::OkStatus();
  if (kept != config.disks) {
    SP_RETURN_IF_ERROR(
        host::ChangeHostSettings(layout, {{"STORPOOL_NODE_DISKS", absl::StrJoin(kept, ",")}}));
  }
  return now.Save(layout);
}

absl::Status FollowRenamedDrives(const host::HostLayout& layout, const host::HostConfig& config,
                                 const std::vector<embed::HostDrive>& drives) {
  const SeenDisks seen = SeenDisks::Load(layout);
  const auto is_needed = [&seen](uint64_t store) {
    return std::ranges::any_of(seen.stores, [store](auto& one) { return one.second == store; });
  };
  std::vector<std::string> paths;
  for (const embed::HostDrive& drive : drives) {
    const auto is_it = [&drive](const std::string& path) { return IsSamePath(drive.path, path); };
    if (std::ranges::none_of(config.disks, is_it) && is_needed(StoreAt(drive.path))) {
      paths.push_back(drive.path);
    }
  }
  if (paths.empty()) return absl::OkStatus();
  for (const std::string& path : config.disks) {
    const uint64_t store = seen.stores.contains(path) ? StoreAt(path) : 0;
    if (store == 0 || is_needed(store)) paths.push_back(path);
  }
  return host::ChangeHostSettings(layout, {{"STORPOOL_NODE_DISKS", absl::StrJoin(paths, ",")}});
}

absl::Status StartWithoutForgottenDrives(const host::HostLayout& layout,
                                         const host::HostConfig& config,
                                         const std::vector<embed::HostDrive>& drives,
                                         host::HostDaemons& daemons) {
  if (SeenDisks::Load(layout).stores.empty()) return daemons.Start(config);
  host::HostConfig without_node = config;
  without_node.disks.clear();
  without_node.witness = true;
  SP_RETURN_IF_ERROR(daemons.Start(without_node));
  const bool names_all = std::ranges::all_of(config.disks, [&drives](const std::string& path) {
    return std::ranges::any_of(drives, [&](const auto& one) { return IsSamePath(one.path, path); });
  });
  const auto admin = host::ConnectAsHost(layout, config);
  for (int tries = names_all ? 1 : 6; tries > 0; --tries) {
    if (DropForgottenDrives(layout, *admin).ok()) break;
  }
  return daemons.Start(config);  // The node reads its disks from the settings.
}

}  // namespace storpool::kubernetes
