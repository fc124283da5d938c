// An appliance's drives: those that are listed at its start, and those that are added later.
#include <algorithm>
#include <fstream>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/appliance/appliance.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/embed/disks/drive_intake.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/activation.h"
#include "lib/host/disk_keys.h"
#include "lib/remedy/refusal.h"

namespace storpool::appliance {
namespace {

constexpr int64_t kQuorumMs = 120'000;

// DIRECTORY/drives has a line "listed PATH" or "added PATH" for each path that has had a disk.
struct DrivePaths {
  static DrivePaths Load(const std::string& directory) {
    DrivePaths paths{directory + "/drives"};
    std::ifstream file(paths.file);
    for (std::string kind, path; file >> kind && file.ignore() && std::getline(file, path);) {
      paths.is_added[path] = kind == "added";
    }
    return paths;
  }

  absl::Status Save() const {
    std::string text;
    for (const auto& [path, added] : is_added) {
      absl::StrAppend(&text, added ? "added " : "listed ", path, "\n");
    }
    return env::WriteFileDurably(file, text);
  }

  std::string file;
  std::map<std::string, bool> is_added = {};
};

absl::Status IsOldDisk(const embed::HostDrive& drive, uint32_t id) {
  return absl::InvalidArgumentError(absl::StrCat(drive.path, " is disk ", id, " itself"));
}

// Refuses what AddDisk would not take, but creates no file.
absl::StatusOr<uint64_t> SizeOfFreeDrive(const embed::HostDrive& drive,
                                         const embed::ClusterUuid& cluster) {
  SP_ASSIGN_OR_RETURN(const auto disks, host::InspectHostDisks({drive}, cluster, {}));
  const host::HostDisk& disk = disks.front();
  if (disk.verdict.is_blank() || disk.verdict.OwnDisk() != nullptr) {
    return std::max(disk.create_bytes, disk.verdict.contents.place.size_bytes);
  }
  return embed::AdviseErasing(disk.verdict.Explain(
      drive.path, absl::AlreadyExistsError("disk " + drive.path + " " + disk.verdict.Describe())));
}

}  // namespace

absl::StatusOr<bool> Appliance::CreateKeyFile() const {
  const std::string key = embed::FirstKeySource(options_.disk_key);
  if (!key.starts_with('/') || host::PathExists(key)) return false;
  env::PosixEntropy entropy;
  SP_RETURN_IF_ERROR(embed::CreateKeyFileIfMissing(key, entropy));
  Log(env::LogLevel::kWarning, "created the key " + key + "; keep a copy off this machine");
  return true;
}

absl::StatusOr<embed::KnownDisks> Appliance::ListKnownDisks() {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest(), kQuorumMs));
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer security, admin_->Ask(SecurityStatusRequest()));
  embed::KnownDisks known{.cluster = cluster_.uuid, .encrypts = security.disks().encrypted()};
  known.recovery_key = embed::PublicKeySource(security.disks().recovery_key());
  for (const DiskInfo& info : list.disks()) {
    known.taken.insert(info.disk().id());
    if (!Owns(info.disk())) continue;
    known.own[info.disk().id()] = {info.disk().store(), info.device().path(),
                                   info.device().journal()};
    known.paths.insert(info.device().path());
  }
  Limit(known);
  return known;
}

absl::Status Appliance::Prepare(const embed::AssignedDisk& disk, const embed::KnownDisks& known,
                                bool dry_run) {
  embed::DiskInitOptions init{.path = disk.drive.path,
                              .disk = disk.id,
                              .cluster = cluster_.uuid,
                              .journal = disk.drive.journal,
                              .key = options_.disk_key,
                              .recovery_key = options_.recovery_key,
                              .can_force = false,
                              .dry_run = dry_run};
  if (disk.is_blank) {
    if (!init.key.empty() && !known.recovery_key.empty()) init.recovery_key = known.recovery_key;
    return embed::AdviseErasing(embed::TakeInDrive(embed::DriveAction::kFormat, init));
  }
  if (dry_run) return absl::OkStatus();  // What fails for a disk with data refuses no start.
  const embed::DriveAction action = embed::ActionForOwnDisk(disk.keys, init.key, init.recovery_key,
                                                            /*replaces_recovery_key=*/false);
  if (action == embed::DriveAction::kSetKey) SP_RETURN_IF_ERROR(CreateKeyFile().status());
  SP_RETURN_IF_ERROR(embed::TakeInDrive(action, init));
  env::PosixEntropy entropy;
  const auto own = known.own.find(disk.id.value());
  const bool has_it = own != known.own.end() && embed::Overlap(own->second.journal, init.journal);
  return init.journal.empty() || has_it
             ? absl::OkStatus()
             : embed::AdviseErasing(embed::SetDiskJournal(init, entropy, nullptr));
}

absl::StatusOr<std::vector<embed::AssignedDisk>> Appliance::PrepareDisks(bool is_new) {
  const std::vector<embed::HostDrive>& listed = options_.disks;
  SP_ASSIGN_OR_RETURN(embed::KnownDisks known, ListKnownDisks());
  const DrivePaths before = DrivePaths::Load(options_.directory);
  std::vector<embed::HostDrive> drives = listed;
  DrivePaths paths{before.file};
  for (const auto& [path, is_added] : before.is_added) {
    const auto is_it = [&path](const embed::HostDrive& one) {
      return embed::Overlap(one.path, path);
    };
    if (!is_added || !known.paths.contains(path)) continue;
    paths.is_added[path] = true;
    if (std::ranges::none_of(listed, is_it)) drives.push_back({.path = path, .is_own_only = true});
  }
  for (const auto& [path, is_added] : before.is_added) known.paths.insert(path);
  known.has_key = !options_.disk_key.empty();
  SP_ASSIGN_OR_RETURN(std::vector<embed::AssignedDisk> disks,
                      embed::AssignDisks(drives, known, provisional_, *options_.log));
  SP_RETURN_IF_ERROR(CheckMemory(disks.size()));
  for (const embed::AssignedDisk& disk : disks) {
    SP_RETURN_IF_ERROR(Prepare(disk, known, /*dry_run=*/true));
  }
  provisional_.clear();
  for (const embed::AssignedDisk& disk : disks) {
    const absl::Status status = Prepare(disk, known);
    if (disk.is_blank) SP_RETURN_IF_ERROR(status);
    if (!status.ok()) Log(env::LogLevel::kError, std::string(status.message()));
  }
  // With a lost directory, it is not known which ones the program's usual list lacks.
  const bool is_recovered = is_new && !known.own.empty();
  for (const embed::HostDrive& drive : listed) paths.is_added.try_emplace(drive.path, is_recovered);
  if (paths.is_added != before.is_added) SP_RETURN_IF_ERROR(paths.Save());
  return disks;
}

absl::Status Appliance::CheckOneOpens(const std::vector<embed::AssignedDisk>& disks) const {
  absl::Status status;
  for (const embed::AssignedDisk& disk : disks) {
    status = host::CheckDiskWouldOpen(disk.drive.path, options_.disk_key);
    if (status.ok()) break;
  }
  if (status.ok()) return status;
  return WithPayloadsOf(status, absl::PermissionDeniedError(absl::StrCat(
                                    options_.disk_key.empty() ? "the disks are encrypted"
                                                              : std::string(status.message()),
                                    "; give the appliance its disk key, or its recovery key")));
}

absl::StatusOr<uint32_t> Appliance::AddDisk(const embed::HostDrive& drive,
                                            const std::vector<std::string>& groups) {
  const std::lock_guard lock(changes_);
  SP_ASSIGN_OR_RETURN(embed::KnownDisks known, ListKnownDisks());
  known.has_key = !options_.disk_key.empty();
  SP_RETURN_IF_ERROR(
      CheckMemory(known.own.size() + !known.paths.contains(AbsolutePath(drive.path))));
  SP_ASSIGN_OR_RETURN(const embed::AssignedDisk disk,
                      embed::AssignDisk(WithAbsolutePaths(drive), known));
  SP_RETURN_IF_ERROR(Prepare(disk, known));
  DrivePaths paths = DrivePaths::Load(options_.directory);
  paths.is_added[disk.drive.path] = true;
  SP_RETURN_IF_ERROR(paths.Save());
  SP_RETURN_IF_ERROR(Serve(disk));
  for (const std::string& group : groups) {
    SP_RETURN_IF_ERROR(host::PlaceInGroups(*admin_, {{group, {disk.id.value()}}}));
  }
  SP_RETURN_IF_ERROR(PlaceNewDisks());
  return disk.id.value();
}

absl::StatusOr<uint32_t> Appliance::ReplaceDisk(uint32_t old_disk, const embed::HostDrive& drive,
                                                const host::ReplacementOptions& options) {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
  const DiskInfo *old = host::FindDisk(list, old_disk), *there = host::FindDiskAt(list, drive.path);
  const bool serves = there != nullptr && Owns(there->disk()) && there->disk().state() == Disk::UP;
  if (old == nullptr && serves) {  // An earlier call has got that far.
    if (!options.dry_run) SP_RETURN_IF_ERROR(DropForgotten());
    return there->disk().id();
  }
  if (old == nullptr || !Owns(old->disk())) {
    return About({kinds::kDisk, old_disk},
                 absl::NotFoundError(absl::StrCat("this appliance has no disk ", old_disk)));
  }
  if (there == old) return IsOldDisk(drive, old_disk);
  // The node may hold what is at the path of a disk that is out.
  const bool may_be_held =
      old->disk().state() != Disk::UP && embed::Overlap(old->device().path(), drive.path);
  uint64_t drive_bytes = 0;
  if (!serves && !may_be_held) {
    SP_ASSIGN_OR_RETURN(drive_bytes, SizeOfFreeDrive(drive, cluster_.uuid));
  }
  host::Replacement replacement(*admin_, *old, options);
  SP_RETURN_IF_ERROR(
      remedy::RenderForCaller(replacement.Check(list, drive_bytes), remedy::RunnerOfProcess()));
  if (options.dry_run) return 0;
  SP_RETURN_IF_ERROR(replacement.ReleaseIfOut());
  uint32_t id = serves ? there->disk().id() : 0;
  SP_RETURN_IF_ERROR(replacement.HandOver([&] {
    if (!serves) {
      SP_ASSIGN_OR_RETURN(id, AddDisk(drive, replacement.groups()));
    }
    if (id == old_disk) return IsOldDisk(drive, id);  // It could not be read before.
    host::DisksByGroup groups;
    for (const std::string& group : replacement.groups()) groups[group] = {id};
    return host::PlaceInGroups(*admin_, groups);
  }));
  SP_RETURN_IF_ERROR(replacement.Finish(id, [&] { return Drop(replacement.old()); }));
  SP_RETURN_IF_ERROR(DropForgotten());
  return id;
}

absl::Status Appliance::PlaceNewDisks() {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
  std::set<uint32_t> placed;
  for (const DiskInfo& info : list.disks()) {
    if (!info.placement_groups().empty()) placed.insert(info.disk().id());
  }
  SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin_->Ask(HostListRequest()));
  return host::PlaceInGroups(*admin_, Groups(list, hosts),
                             [&](uint32_t disk) { return placed.contains(disk); });
}

// So that later disks inherit it, and findings name those that fall short.
absl::Status Appliance::Protect() {
  if (options_.disk_key.empty()) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer security, admin_->Ask(SecurityStatusRequest()));
  DiskProtectRequest request;
  if (!security.disks().encrypted()) request.set_encrypted(true);
  if (security.disks().recovery_key().empty() && !options_.recovery_key.empty()) {
    SP_ASSIGN_OR_RETURN(const Digest half,
                        embed::ReadPublicHalf(options_.recovery_key, cluster_.uuid));
    request.set_recovery_key(std::string(AsText(half)));
  }
  return request.ByteSizeLong() == 0 ? absl::OkStatus() : admin_->Ask(request).status();
}

}  // namespace storpool::appliance
