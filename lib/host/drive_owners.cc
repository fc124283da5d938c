#include "lib/host/drive_owners.h"

#include <algorithm>
#include <ranges>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/disks/offline_disks.h"
#include "lib/host/replacement.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

absl::Status Taken(const HostDisk& drive, const std::string& what) {
  return drive.verdict.Explain(drive.path,
                               absl::AlreadyExistsError("disk " + drive.path + " " + what));
}

absl::Status HasJournal(const HostDisk& drive, uint32_t disk) {
  return remedy::Advise(
      Taken(drive, absl::StrCat("has the journal of disk ", disk, ", which would be lost with it")),
      remedy::Make("leave it out: a disk finds its journal by itself"));
}

absl::Status CheckIsNotNeeded(rpc::AdminClient& admin, const HostDisk& drive, const DiskInfo& known,
                              bool erase) {
  WhatIfRequest loss;
  loss.add_disks(known.disk().id());
  const absl::StatusOr<WhatIfAnswer> effect = admin.Ask(loss);
  if (!effect.ok() && !absl::IsUnimplemented(effect.status())) return effect.status();
  const bool is_needed = effect.ok() && effect->lose_data() + effect->stop() > 0;
  if (erase && !is_needed) return absl::OkStatus();
  absl::Status refusal =
      Taken(drive, absl::StrCat(drive.id != 0 ? "is" : "overlaps", " disk ", known.disk().id(),
                                " of host ", known.host(),
                                is_needed ? ", and volumes may depend on it" : ""));
  SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin.Ask(HostListRequest()));
  for (const HostInfo& info : hosts.hosts()) {
    if (drive.id == 0 || info.host().name() != known.host() || info.status() != HostInfo::DOWN)
      continue;
    refusal = remedy::Advise(refusal, remedy::Option("if that host is lost, {} to keep the data",
                                                     {"replace", known.host()}));
  }
  return remedy::Advise(refusal,
                        is_needed ? remedy::Make("choose another drive") : ChooseOrErase(drive),
                        "; otherwise ");
}

// For a disk that the cluster does not list.
absl::Status CheckIsNotAwaited(rpc::AdminClient& admin, const DiskListAnswer& list,
                               const HostDisk& drive, uint32_t id) {
  SP_ASSIGN_OR_RETURN(const VolumeStatusAnswer status, admin.Ask(VolumeStatusRequest()));
  const auto awaits = [id](const VolumeStatus& volume) {
    return std::ranges::contains(volume.down_disks(), id);
  };
  const DiskInfo* other = FindDisk(list, id);
  // One that is out may be the one that they wait for.
  if (std::ranges::none_of(status.volumes(), awaits) ||
      (other != nullptr && other->disk().state() != Disk::UP))
    return absl::OkStatus();
  const absl::Status refusal =
      Taken(drive, absl::StrCat("was disk ", id, ", for which volumes wait"));
  if (other == nullptr) {
    return remedy::Advise(refusal, "bring it back with '{command}'",
                          {{"storpoolctl disk add $0 server NODE", drive.path}});
  }
  return remedy::Advise(
      refusal, "another drive has its id; free that with '{command}' and '{command}', and {}",
      {{"storpoolctl disk $0 remove force yes", id},
       {"storpoolctl disk $0 forget force yes", id},
       remedy::Do::REPEAT});
}

}  // namespace

void DropFormerIds(const std::map<uint32_t, uint64_t>& stores, HostPlan& plan) {
  for (HostDisk& drive : plan.disks) {
    const embed::Occupant* own = drive.verdict.OwnDisk();
    if (own != nullptr && stores.contains(drive.id) && stores.at(drive.id) != own->id) drive.id = 0;
  }
}

absl::Status DropFormerIds(rpc::AdminClient& admin, HostPlan& plan) {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin.Ask(DiskListRequest()));
  std::map<uint32_t, uint64_t> stores;
  for (const DiskInfo& info : list.disks()) stores[info.disk().id()] = info.disk().store();
  DropFormerIds(stores, plan);
  return absl::OkStatus();
}

absl::Status CheckMayFormat(rpc::AdminClient& admin, const HostPlan& plan,
                            const Host::Enrollment& enrollment, bool erase, uint32_t replaced) {
  const auto drives = std::views::zip(plan.disks, enrollment.disks());
  for (const auto& [drive, id] : drives) {
    if (drive.id == id || drive.verdict.contents.occupants.empty()) continue;
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin.Ask(DiskListRequest()));
    const embed::Occupant* own = drive.verdict.OwnDisk();
    const auto is_listed = [own](const DiskInfo& info) { return info.disk().store() == own->id; };
    if (own != nullptr && std::ranges::none_of(list.disks(), is_listed))
      SP_RETURN_IF_ERROR(CheckIsNotAwaited(admin, list, drive, own->disk));
    for (const embed::Occupant& one : drive.verdict.contents.occupants) {
      for (const auto& [other, other_id] : drives) {
        const embed::Occupant* kept = other.id == other_id ? other.verdict.OwnDisk() : nullptr;
        if (kept != nullptr && one.IsJournalOf(kept->id)) return HasJournal(drive, other_id);
      }
      for (const DiskInfo& known : list.disks()) {
        const Disk& disk = known.disk();
        if (disk.id() == replaced) continue;
        if (one.IsJournalOf(disk.store()) && !known.device().journal().empty())
          return HasJournal(drive, disk.id());
        if (one.id == disk.store())
          SP_RETURN_IF_ERROR(CheckIsNotNeeded(admin, drive, known, erase));
      }
    }
  }
  return absl::OkStatus();
}

absl::Status CheckHaveSpace(rpc::AdminClient& admin, const HostPlan& plan,
                            absl::Span<const uint32_t> ids) {
  if (plan.lost_disks.empty()) return absl::OkStatus();
  uint64_t bytes = 0;
  for (const auto& [drive, id] : std::views::zip(plan.disks, ids)) {
    if (drive.id != id)
      bytes += std::max(drive.create_bytes, drive.verdict.contents.place.size_bytes);
  }
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin.Ask(DiskListRequest()));
  return CheckRebuildFits(admin, list, plan.lost_disks, bytes);
}

absl::Status CheckHaveJournals(const HostPlan& plan, absl::Span<const uint32_t> ids) {
  for (const auto& [drive, id] : std::views::zip(plan.disks, ids)) {
    if (drive.id != id) continue;
    embed::OfflineDisks disks(plan.config.disk_key + "," + plan.recovery_key);
    const absl::StatusOr<offline::OfflineDisk*> disk = disks.Open(drive.path);
    if (!disk.ok() || !(*disk)->superblock().has_journal()) continue;  // Keys have their own check.
    const chunkstore::Superblock& superblock = (*disk)->superblock();
    const absl::Status read =
        (*disk)->ReadBytes(SegmentOffset(superblock, 0), superblock.sector_bytes).status();
    if (read.ok()) continue;
    return remedy::Advise(
        embed::AboutDisk(drive.path, absl::FailedPreconditionError(read.message())),
        "connect its journal, or record a new path of that with '{command}'; if it is lost, leave "
        "this drive out, and add it later with 'erase'",
        {{"storpoolctl disk journal set $0 JOURNAL", drive.path}});
  }
  return absl::OkStatus();
}

}  // namespace storpool::host
