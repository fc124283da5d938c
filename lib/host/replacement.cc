#include "lib/host/replacement.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/chunkstore/usable_size.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/posix/background_call.h"
#include "lib/host/resumption.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

constexpr std::chrono::milliseconds kDrainPoll{500};
// The relocator's reason for waiting may predate the new disk, or a report of free space.
constexpr int kBlockedLooksMax = 60;
constexpr int64_t kReleaseMs = 60'000;  // longer than metadata waits for the node

bool IsUp(const DiskInfo& info) { return info.disk().state() == Disk::UP; }

bool SharesGroup(const DiskInfo& one, const DiskInfo& other) {
  const auto& groups = one.placement_groups();
  return std::ranges::find_first_of(groups, other.placement_groups()) != groups.end();
}

uint64_t SpaceForMoves(uint64_t usable_bytes, uint64_t free_bytes) {
  return free_bytes - std::min(free_bytes, usable_bytes / kRelocationReserveParts);
}

// A copy leaves a chain only when all others serve. This disk's copies have no other place.
const DiskInfo* FindAwaitedDisk(const DiskListAnswer& list, const DiskInfo& old) {
  const auto found = std::ranges::find_if(list.disks(), [&old](const DiskInfo& info) {
    return !IsUp(info) && info.chains() > 0 && !info.has_rebuild_in_seconds() &&
           info.disk().node() != old.disk().node() && SharesGroup(info, old);
  });
  return found == list.disks().end() ? nullptr : &*found;
}

absl::Status OfDisk(uint32_t id, const std::string& text) {
  return About({kinds::kDisk, id},
               absl::FailedPreconditionError(absl::StrCat("disk ", id, " ", text)));
}

absl::Status CheckDataFits(rpc::AdminClient& admin, const DiskListAnswer& list, const DiskInfo& old,
                           uint64_t stored_bytes, uint64_t drive_bytes) {
  SP_ASSIGN_OR_RETURN(const VolumeStatusAnswer status, admin.Ask(VolumeStatusRequest()));
  if (status.volumes().empty()) return absl::OkStatus();
  const uint32_t copies_min =
      std::ranges::min(status.volumes(), {}, &VolumeStatus::replication).replication();
  std::set<uint32_t> nodes;
  for (const DiskInfo& info : list.disks()) {
    if (SharesGroup(info, old)) nodes.insert(info.disk().node());
  }
  const bool has_spare_node = nodes.size() > copies_min;
  const uint64_t usable_bytes = chunkstore::UsableSize(drive_bytes).value_or(0);
  uint64_t space_bytes = SpaceForMoves(usable_bytes, usable_bytes);
  for (const DiskInfo& info : list.disks()) {
    const Disk& disk = info.disk();
    const bool is_unplaced = info.placement_groups().empty();  // such as the new one
    if (disk.id() == old.disk().id() || disk.soft_eject() != Disk::SOFT_EJECT_OFF) continue;
    if (is_unplaced ||
        (SharesGroup(info, old) && (has_spare_node || disk.node() == old.disk().node()))) {
      space_bytes += SpaceForMoves(info.usable_bytes(), info.free_bytes());
    }
  }
  if (stored_bytes <= space_bytes) return absl::OkStatus();
  return About({kinds::kDisk, old.disk().id()},
               absl::ResourceExhaustedError(absl::StrCat(
                   "disk ", old.disk().id(), IsUp(old) ? " holds " : " held about ",
                   FormatSize(stored_bytes), ", but the disks that can take it have space for ",
                   FormatSize(space_bytes), "; choose a larger drive, or add another one first")));
}

// A disk that is out reports nothing, but its chains are as large as those of its group.
uint64_t EstimateStoredBytes(const DiskListAnswer& list, const DiskInfo& old) {
  uint64_t bytes = 0, chains = 0;
  for (const DiskInfo& info : list.disks()) {
    if (!IsUp(info) || !SharesGroup(info, old)) continue;
    bytes += info.stored_bytes();
    chains += info.chains();
  }
  return chains == 0 ? 0 : bytes / chains * old.chains();
}

}  // namespace

absl::Status CheckRebuildFits(rpc::AdminClient& admin, const DiskListAnswer& list,
                              const std::vector<uint32_t>& lost, uint64_t drive_bytes) {
  uint64_t stored_bytes = 0, size_bytes = 0;
  const DiskInfo* first = nullptr;
  for (const DiskInfo& info : list.disks()) {
    if (!std::ranges::contains(lost, info.disk().id())) continue;
    if (first == nullptr) first = &info;
    stored_bytes += EstimateStoredBytes(list, info);
    size_bytes += info.disk().size_bytes();
  }
  if (drive_bytes == 0 || drive_bytes >= size_bytes) return absl::OkStatus();
  return CheckDataFits(admin, list, *first, stored_bytes, drive_bytes);
}

const DiskInfo* FindDisk(const DiskListAnswer& list, uint32_t id) {
  const auto found = std::ranges::find_if(
      list.disks(), [id](const DiskInfo& info) { return info.disk().id() == id; });
  return found == list.disks().end() ? nullptr : &*found;
}

const DiskInfo* FindDiskAt(const DiskListAnswer& list, const std::string& path) {
  env::BackgroundCall<uint64_t> read([path] { return embed::DiskAt(path).id; });
  const uint64_t store = read.HasEnded(Duration::Seconds(10)) ? read.Take() : 0;  // It may hang.
  const auto found = std::ranges::find_if(
      list.disks(), [store](const DiskInfo& info) { return info.disk().store() == store; });
  return found == list.disks().end() ? nullptr : &*found;
}

absl::Status Replacement::Step(const std::string& text,
                               const std::function<absl::Status()>& action) const {
  options_.on_step(text);
  return options_.dry_run ? absl::OkStatus() : action();
}

absl::Status Replacement::Check(const DiskListAnswer& list, uint64_t drive_bytes) {
  if (old_.has_opened_percent()) {
    return remedy::Advise(OfDisk(id(), "is being opened by its node"), "wait for that, and {}",
                          {remedy::Do::WAIT, remedy::Do::REPEAT});
  }
  if (IsUp(old_)) return CheckCanDrain(list, drive_bytes);
  SP_RETURN_IF_ERROR(CheckNothingIsLost(list));
  return CheckRebuildFits(admin_, list, {id()}, drive_bytes);
}

// If the current copies are lost, an older one on this disk may be the best that is left.
absl::Status Replacement::CheckNothingIsLost(const DiskListAnswer& list) {
  const auto may_need_it = [&](uint32_t awaited) {
    const DiskInfo* info = FindDisk(list, awaited);
    return awaited == id() || (old_.chains() > 0 && info != nullptr && SharesGroup(*info, old_));
  };
  SP_ASSIGN_OR_RETURN(const VolumeStatusAnswer status, admin_.Ask(VolumeStatusRequest()));
  std::set<uint32_t> others;
  given_up_.clear();
  for (const VolumeStatus& volume : status.volumes()) {
    if (std::ranges::none_of(volume.down_disks(), may_need_it)) continue;
    given_up_.push_back(absl::StrCat(volume.snapshot() ? "snapshot " : "volume ",
                                     volume.name().empty() ? "~" + volume.global_id() : "",
                                     volume.name()));
    others.insert(volume.down_disks().begin(), volume.down_disks().end());
  }
  if (given_up_.empty() || options_.force) return absl::OkStatus();
  others.erase(id());
  const absl::Status refusal =
      OfDisk(id(), absl::StrCat("is out, and no other current copy is up for data of ",
                                NameSome(given_up_), "; bring back this disk",
                                others.empty() ? "" : " or disk ", absl::StrJoin(others, ", ")));
  return remedy::Advise(
      refusal, remedy::Option("if that is impossible, {} to give up this copy", {"force", "yes"}));
}

absl::Status Replacement::CheckRelocatorIsOn(const RelocatorStatusAnswer& relocator) const {
  if (relocator.on()) return absl::OkStatus();
  return remedy::Advise(OfDisk(id(), "cannot be drained while the relocator is off"),
                        "run '{command}'", {"storpoolctl relocator on"});
}

// Only metadata can plan the moves. This refuses what cannot end however it plans them.
absl::Status Replacement::CheckCanDrain(const DiskListAnswer& list, uint64_t drive_bytes) const {
  if (old_.chains() == 0) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const RelocatorStatusAnswer relocator, admin_.Ask(RelocatorStatusRequest()));
  SP_RETURN_IF_ERROR(CheckRelocatorIsOn(relocator));
  if (const DiskInfo* awaited = FindAwaitedDisk(list, old_)) {
    return remedy::Advise(
        OfDisk(id(),
               absl::StrCat("cannot be drained while disk ", awaited->disk().id(), " is out")),
        "first bring that back or replace it; see '{command}'", {"storpoolctl explain"});
  }
  return CheckDataFits(admin_, list, old_, old_.stored_bytes(), drive_bytes);
}

// Metadata refuses if a chain has no other copy up, also one that no volume shows.
absl::Status Replacement::Release() const {
  DiskRemoveRequest request;
  request.set_disk(id());
  request.set_force(options_.force && !IsUp(old_));
  ChangeAnswer answer;
  const rpc::CallOutcome outcome = admin_.Send(request, answer, {rpc::DeadlineIn(kReleaseMs)});
  // A node that does not run holds no drive.
  if (outcome.ok() || (outcome.is_answer && outcome.error.transient() && !IsUp(old_))) {
    return absl::OkStatus();
  }
  const absl::Status refusal = OfDisk(id(), "was not released: " + outcome.error.descr());
  if (!outcome.is_answer || IsUp(old_) || options_.force) return refusal;
  if (!outcome.error.remedies().empty())
    return remedy::WithRemedies(refusal, outcome.error.remedies());
  return remedy::Advise(refusal, remedy::Option("to give it up here, {}", {"force", "yes"}));
}

absl::Status Replacement::ReleaseIfOut() {
  if (IsUp(old_)) return absl::OkStatus();
  return Step(absl::StrCat("Release disk ", id(), ", which is out"), [this] { return Release(); });
}

absl::StatusOr<std::optional<DrainProgress>> Replacement::Look(uint32_t successor,
                                                               int& blocked_looks) {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_.Ask(DiskListRequest()));
  const DiskInfo *old = FindDisk(list, id()), *added = FindDisk(list, successor);
  if (old == nullptr || added == nullptr) {
    return OfDisk(old == nullptr ? id() : successor, "was forgotten meanwhile");
  }
  const uint32_t chains_before = std::exchange(old_, *old).chains();
  DrainProgress progress{.chains_left = old_.chains()};
  // If both are out, their node is restarting, and the old disk has not failed.
  if (!IsUp(*added) || old_.has_opened_percent()) {
    progress.waits_for = absl::StrCat("disk ", IsUp(*added) ? id() : successor, " is not up");
    return progress;
  }
  if (!IsUp(old_) || old_.chains() == 0) return std::nullopt;
  if (old_.disk().soft_eject() != Disk::SOFT_EJECT_ON) {
    return OfDisk(id(), "no longer drains: its soft eject was paused or cancelled");
  }
  SP_ASSIGN_OR_RETURN(const RelocatorStatusAnswer relocator, admin_.Ask(RelocatorStatusRequest()));
  SP_RETURN_IF_ERROR(CheckRelocatorIsOn(relocator));
  if (relocator.chains_moving() == 0) progress.waits_for = relocator.blocked();
  blocked_looks = progress.waits_for.empty() ? 0 : blocked_looks + 1;
  if (blocked_looks > kBlockedLooksMax) {
    return remedy::Advise(OfDisk(id(), "cannot be drained: " + progress.waits_for),
                          "'{command}' shows the remedy", {"storpoolctl explain"});
  }
  // Status costs more than the other calls, so it is asked only when the drain seems to stand.
  if (progress.waits_for.empty() && progress.chains_left == chains_before) {
    SP_ASSIGN_OR_RETURN(const StatusAnswer status, admin_.Ask(StatusRequest()));
    const auto stall = std::ranges::find(status.findings(), "resync-stalled", &Finding::kind);
    if (stall != status.findings().end())
      progress.waits_for = stall->cause() + "; see 'storpoolctl explain'";
  }
  if (const DiskInfo* awaited = FindAwaitedDisk(list, old_)) {
    progress.waits_for = absl::StrCat("disk ", awaited->disk().id(), " is not up");
  }
  SP_ASSIGN_OR_RETURN(const RelocatorDisksAnswer disks, admin_.Ask(RelocatorDisksRequest()));
  for (const RelocatorDisksAnswer::One& one : disks.disks()) {
    if (one.disk() == id()) progress.bytes_left = one.stored_bytes();
  }
  return progress;
}

absl::Status Replacement::SetSoftEject(Disk::SoftEject value) const {
  DiskUpdateRequest request;
  request.set_disk(id());
  request.set_soft_eject(value);
  return admin_.Ask(request).status();
}

absl::Status Replacement::HandOver(const std::function<absl::Status()>& place) const {
  if (options_.dry_run || old_.disk().soft_eject() != Disk::SOFT_EJECT_OFF) return place();
  SP_RETURN_IF_ERROR(SetSoftEject(Disk::SOFT_EJECT_PAUSED));
  const absl::Status placed = place();
  if (!placed.ok()) SetSoftEject(Disk::SOFT_EJECT_OFF).IgnoreError();
  return placed;
}

absl::Status Replacement::Drain(uint32_t successor) {
  SP_RETURN_IF_ERROR(SetSoftEject(Disk::SOFT_EJECT_ON));
  for (int blocked_looks = 0;; admin_.Pause(kDrainPoll)) {
    SP_ASSIGN_OR_RETURN(const std::optional<DrainProgress> progress,
                        Look(successor, blocked_looks));
    if (!progress && IsUp(old_)) return absl::OkStatus();
    if (!progress) {
      SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_.Ask(DiskListRequest()));
      return CheckNothingIsLost(list);
    }
    if (!options_.on_progress(*progress)) return OfDisk(id(), "is still being drained");
  }
}

absl::Status Replacement::Finish(uint32_t successor, const std::function<absl::Status()>& drop) {
  if (!options_.dry_run) {  // A node that has started meanwhile may have opened the old disk.
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_.Ask(DiskListRequest()));
    if (const DiskInfo* old = FindDisk(list, id())) old_ = *old;
  }
  if (IsUp(old_) || old_.has_opened_percent()) {
    given_up_.clear();
    SP_RETURN_IF_ERROR(Step(absl::StrCat("Move the data off disk ", id(), ", keeping all copies"),
                            [&] { return Drain(successor); }));
  }
  const std::string text =
      absl::StrCat(IsUp(old_) ? "Release and forget disk " : "Forget disk ", id(),
                   given_up_.empty() ? "" : ", giving up its data of ", NameSome(given_up_));
  return Step(text, [&] {
    SP_RETURN_IF_ERROR(Release());
    SP_RETURN_IF_ERROR(drop());
    DiskForgetRequest request;
    request.set_disk(id());
    request.set_force(options_.force && !IsUp(old_));
    return admin_.Ask(request).status();
  });
}

}  // namespace storpool::host
