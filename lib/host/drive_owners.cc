#include "lib/host/drive_owners.h"

#include <ranges>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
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

}  // namespace

absl::Status CheckMayFormat(rpc::AdminClient& admin, const HostPlan& plan,
                            const Host::Enrollment& enrollment, bool erase, uint32_t replaced) {
  const auto drives = std::views::zip(plan.disks, enrollment.disks());
  for (const auto& [drive, id] : drives) {
    if (drive.id == id || drive.verdict.contents.occupants.empty()) continue;
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin.Ask(DiskListRequest()));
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

}  // namespace storpool::host
