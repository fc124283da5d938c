#include "lib/metadata/state/access/metadata_budget.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/cluster_level.h"
#include "lib/model/metadata_copy.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

// A part of the use that has an allowance of its own beyond the budget; nullptr: none.
using Allowance = int64_t Records::MetadataUse::Bytes::*;
constexpr Allowance kForSessions = &Records::MetadataUse::Bytes::of_sessions;
constexpr Allowance kForSchedules = &Records::MetadataUse::Bytes::of_schedules;

// Without its tags, and with the longest names.
constexpr int64_t kNewObjectBytesMax = kObjectOverheadBytes + 512;
constexpr int64_t kReportTextBytesMax = 1024;
// A request that is larger than this has more in it than a cancellation needs.
constexpr int64_t kCancelMoveBytesMax = 1024;

bool HasBudgets(const Records& r) { return ClusterLevel(r) >= model::kMetadataBudgetsLevel; }

// Each limit is a part of the room that more than half of the nodes with disks have for the copy.
class CopyRoom {
 public:
  explicit CopyRoom(const Records& r) {
    std::map<uint32_t, uint64_t> largest_disks;  // by node
    for (const auto& [id, record] : r.disks.all()) {
      uint64_t& largest = largest_disks[record.disk().node()];
      largest = std::max(largest, record.disk().size_bytes());
    }
    std::vector<uint64_t> sizes;
    sizes.reserve(largest_disks.size());
    for (const auto& [node, size] : largest_disks) sizes.push_back(size);
    if (sizes.empty()) return;
    std::ranges::sort(sizes, std::greater());
    bytes_ = std::max<uint64_t>(bytes_, model::MetadataCopyRoomBytes(sizes[sizes.size() / 2]));
  }

  uint64_t of_each() const { return bytes_ / 8; }
  uint64_t shared() const { return bytes_ / 8 * 3; }
  // Divided among the projects, so that none is left with nothing by the others.
  uint64_t reserved() const { return bytes_ / 8; }
  uint64_t of_leftovers() const { return bytes_ / 16; }
  uint64_t of_requests() const { return bytes_ / 32; }

 private:
  uint64_t bytes_ = 1 << 20;  // about that of the smallest disk
};

uint64_t BudgetInForce(uint64_t chosen, uint64_t by_default) {
  return chosen != 0 ? chosen : by_default;
}

absl::Status OverBudget(const std::string& text) {
  return Because(reasons::kMetadataBudgetExceeded, InsufficientResources(text));
}

absl::Status CheckBytesFit(const Records& r, const std::string& name, int64_t more,
                           Allowance part = nullptr) {
  const Project* project = FindProject(r, name);
  if (project == nullptr || more <= 0) return absl::OkStatus();
  const CopyRoom room(r);
  const Records::MetadataUse::Bytes own = MetadataUseOf(r, name);
  const Records::MetadataUse::Bytes& total = r.metadata_use.total;
  const auto fits = [more](int64_t used, uint64_t limit) {
    return static_cast<uint64_t>(used + more) <= limit;
  };
  const auto part_fits = [&](const Records::MetadataUse::Bytes& used, uint64_t limit) {
    return part != nullptr && fits(used.*part, limit);
  };
  const uint64_t budget = BudgetInForce(project->metadata_budget_bytes(), room.of_each());
  if (!fits(own.all, budget) && !part_fits(own, std::max(budget, room.of_each()) / 4)) {
    return remedy::Advise(
        About({kinds::kProject, name},
              OverBudget(absl::StrCat(
                  "project ", name, " would exceed its metadata budget of ", FormatSize(budget),
                  ": it uses ", FormatSize(static_cast<uint64_t>(own.all)),
                  ", and this needs up to ", FormatSize(static_cast<uint64_t>(more)), " more"))),
        "delete tags, snapshots or volumes and purge the trash, or have an admin run '{command}'",
        {{"storpoolctl project $0 update metadataBudget SIZE", name}});
  }
  const uint64_t shared =
      BudgetInForce(r.cluster.settings().shared_metadata_budget_bytes(), room.shared());
  const uint64_t projects = r.projects.all().size();
  const uint64_t allowance = std::max(shared, room.shared()) / 8;
  if (fits(total.all, shared) || fits(own.all, std::min(shared, room.reserved()) / projects) ||
      part_fits(total, allowance) || part_fits(own, allowance / projects)) {
    return absl::OkStatus();
  }
  return remedy::Advise(
      OverBudget(absl::StrCat("all projects together would exceed their shared metadata budget of ",
                              FormatSize(shared))),
      "delete tags, snapshots or volumes and purge the trash, or have an admin run '{command}'",
      {{"storpoolctl mgmtConfig sharedMetadataBudget SIZE"}});
}

// Otherwise a project could create and delete without end, and leave something behind each time.
absl::Status CheckLeftovers(const Records& r) {
  const int64_t unfinished = LeftoverBytes(r), orphaned = OrphanedSnapshotBytes(r);
  if (static_cast<uint64_t>(unfinished + orphaned) <= CopyRoom(r).of_leftovers()) {
    return absl::OkStatus();
  }
  if (orphaned > unfinished) {
    return remedy::Advise(
        OverBudget("metadata holds too many scheduled snapshots of deleted volumes"),
        "have an admin delete some; '{command}' shows them", {{"storpoolctl snapshot list"}});
  }
  return remedy::Advise(
      OverBudget("metadata holds too many deletions and moves that the disks have not finished"),
      "try again later, or have an admin bring back or forget the disks that '{command}' shows as "
      "down",
      {{"storpoolctl disk list"}});
}

absl::Status CheckNewObjects(const Records& r, const Command& command, int64_t objects,
                             int64_t bytes_of_each) {
  SP_RETURN_IF_ERROR(CheckBytesFit(
      r, command.project(), BytesOf(command) + objects * (kNewObjectBytesMax + bytes_of_each)));
  return CheckLeftovers(r);
}

int64_t BytesOfTags(const Tags& tags) {
  constexpr int64_t kFramingBytes = 3;
  int64_t bytes = 0;
  for (const Tag& tag : tags) bytes += kFramingBytes + BytesOf(tag);
  return bytes;
}

// Limits and dates are not counted: they are small, and there is one of each.
absl::Status CheckUpdateFits(const Records& r, const Command& command) {
  const VolumeUpdateRequest& update = command.update_volume().update();
  const absl::StatusOr<Volume> before = FindVolume(r, update.name(), update.snapshot());
  if (!before.ok()) return absl::OkStatus();
  Volume after = *before;
  if (update.has_rename()) after.set_name(update.rename());
  MergeTags(update.tags(), after);
  int64_t more = BytesOf(after) - BytesOf(*before);
  const bool moves = DestinationOf(r, update, *before).has_value();
  if (moves) {  // The operation keeps the request.
    more +=
        std::max<int64_t>(BytesOf(update) - (update.cancel_move() ? kCancelMoveBytesMax : 0), 0);
  }
  SP_RETURN_IF_ERROR(CheckBytesFit(r, command.project(), more));
  const bool shrinks = update.has_size_bytes() && update.size_bytes() < before->size_bytes();
  return shrinks || (moves && !update.cancel_move()) ? CheckLeftovers(r) : absl::OkStatus();
}

int64_t BytesOfAttaching(const Records& r, const std::string& name, uint32_t client) {
  const absl::StatusOr<Volume> volume = FindVolume(r, name);
  const bool is_new = volume.ok() && !r.attachments.contains({volume->id(), client});
  return is_new ? kAttachmentOverheadBytes : 0;
}

int64_t BytesOfAttaching(const Records& r, const Reassign& reassign) {
  int64_t bytes = 0;
  for (const ReassignRequest::One& entry : reassign.entries()) {
    for (const uint32_t client : entry.rw()) bytes += BytesOfAttaching(r, entry.volume(), client);
    for (const uint32_t client : entry.ro()) bytes += BytesOfAttaching(r, entry.volume(), client);
  }
  return bytes;
}

// A name that is taken gets its own error, by which a caller recognizes its earlier attempt.
absl::Status CheckCommandOfProject(const Records& r, const Command& command) {
  const std::string& project = command.project();
  switch (command.what_case()) {
    case Command::kCreateVolume: {
      const VolumeCreateRequest& create = command.create_volume().create();
      if (r.names.contains(create.name())) return absl::OkStatus();
      return CheckNewObjects(r, command, create.base_on().empty() ? 1 : 2, 0);
    }
    case Command::kCreateSnapshots: {
      const SnapshotCreateRequest& create = command.create_snapshots().create();
      const auto exists = [&r](const auto& one) { return r.names.contains(one.name()); };
      if (std::ranges::any_of(create.volumes(), exists)) return absl::OkStatus();
      return CheckNewObjects(r, command, create.volumes_size(), BytesOfTags(create.tags()));
    }
    case Command::kUpdateVolume:
      return CheckUpdateFits(r, command);
    case Command::kUndeleteVolume:
      return CheckBytesFit(r, project, std::ssize(command.undelete_volume().undelete().rename()));
    case Command::kRevertVolume:
      return CheckLeftovers(r);
    case Command::kAttach:
      return CheckBytesFit(
          r, project, BytesOfAttaching(r, command.attach().volume(), command.attach().client()),
          kForSessions);
    case Command::kReassign:
      return CheckBytesFit(r, project, BytesOfAttaching(r, command.reassign()), kForSessions);
    case Command::kChangeIscsi:  // See CheckIscsiBudget.
    case Command::kDeleteVolume:
    case Command::kPurgeTrash:
    case Command::kDetach:
    case Command::kFreezeVolume:
    case Command::kRebaseVolume:
      return absl::OkStatus();
    default:
      return CheckBytesFit(r, project, BytesOf(command));
  }
}

absl::Status CheckScheduledSnapshots(const Records& r, const SnapshotCreateRequest& create) {
  std::map<std::string, int64_t> growths;  // by project
  for (const SnapshotCreateRequest::One& one : create.volumes()) {
    const absl::StatusOr<Volume> volume = FindVolume(r, one.volume());
    if (volume.ok()) growths[volume->project()] += kNewObjectBytesMax + BytesOfTags(create.tags());
  }
  for (const auto& [project, more] : growths) {
    SP_RETURN_IF_ERROR(CheckBytesFit(r, project, more, kForSchedules));
  }
  return absl::OkStatus();
}

absl::Status CheckSessionGrowth(const Records& r, uint64_t id, int64_t more) {
  const Volume* volume = r.volumes.Find(id);
  if (volume == nullptr) return absl::OkStatus();
  return CheckBytesFit(r, volume->project(), more, kForSessions);
}

// What the project of the command being applied has in these settings.
struct IscsiUse {
  IscsiUse(const Records& r, const IscsiSettings& settings) {
    for (const IscsiTarget& target : settings.targets()) {
      if (r.volumes.Find(target.volume())->project() != r.project) continue;
      ++targets;
      bytes += BytesOf(target);
    }
    for (const IscsiInitiator& initiator : settings.initiators()) {
      if (initiator.project() != r.project) continue;
      bytes += BytesOf(initiator);
      for (const std::string& net : initiator.nets()) network_bytes += std::ssize(net) + 2;
    }
  }
  int64_t targets = 0, bytes = 0, network_bytes = 0;
};

}  // namespace

absl::Status CheckIscsiBudget(const Records& r, const IscsiSettings& settings) {
  if (r.project.empty() || !HasBudgets(r)) return absl::OkStatus();
  const IscsiUse before(r, IscsiOf(r)), after(r, settings);
  SP_RETURN_IF_ERROR(CheckBytesFit(r, r.project, after.network_bytes - before.network_bytes));
  // Of the last eighth, each project has an equal part of one half, and the admin the other.
  const auto takes_too_much = [&](int64_t IscsiUse::* own, int64_t total, int64_t limit) {
    return after.*own > before.*own && total > limit / 8 * 7 &&
           after.*own > limit / 16 / std::ssize(r.projects.all());
  };
  if (!takes_too_much(&IscsiUse::targets, settings.targets_size(), kIscsiTargetsMax) &&
      !takes_too_much(&IscsiUse::bytes, BytesOf(settings), kIscsiSettingsBytesMax)) {
    return absl::OkStatus();
  }
  return OverBudget(absl::StrCat(
      "the cluster's iSCSI settings are nearly full, and project ", r.project,
      " has more than its share; delete targets, exports or networks, or have an admin do this"));
}

uint64_t MetadataBudgetOf(const Records& r, const Project& project) {
  return HasBudgets(r) ? BudgetInForce(project.metadata_budget_bytes(), CopyRoom(r).of_each()) : 0;
}

uint64_t SharedMetadataBudget(const Records& r) {
  if (!HasBudgets(r)) return 0;
  return BudgetInForce(r.cluster.settings().shared_metadata_budget_bytes(), CopyRoom(r).shared());
}

absl::Status CheckMetadataBudgets(const Records& r, const Command& command) {
  if (!HasBudgets(r) || r.projects.all().empty()) return absl::OkStatus();
  if (!command.project().empty()) return CheckCommandOfProject(r, command);
  // A project causes the following ones without its token.
  if (const auto& create = command.create_snapshots().create(); IsOfSchedule(create.tags())) {
    return CheckScheduledSnapshots(r, create);
  }
  if (command.has_keep_reservations()) {
    const KeepReservations& keep = command.keep_reservations();
    const ScsiReservations* kept = r.reservations.Find(keep.volume());
    // Only a new registration counts: a host must always be able to take over from another.
    if (kept == nullptr) return CheckSessionGrowth(r, keep.volume(), BytesOf(keep));
    if (keep.reservations().registrations_size() > kept->registrations_size()) {
      return CheckSessionGrowth(r, keep.volume(), BytesOf(keep.reservations()) - BytesOf(*kept));
    }
  }
  if (const RestrictedJoinRequest& join = command.change_restriction().join();
      command.change_restriction().has_join() && FindHost(r, join.name()) == nullptr) {
    return CheckBytesFit(r, join.claim().restriction().project(), kHostOverheadBytes);
  }
  return absl::OkStatus();
}

bool HasRoomForTexts(const Records& r, const AttachmentChanged& report) {
  if (!HasBudgets(r)) return true;
  const int64_t bytes = std::ssize(report.device()) + std::ssize(report.error());
  return bytes <= kReportTextBytesMax && CheckSessionGrowth(r, report.volume(), bytes).ok();
}

void TrimRequestsOfProjects(Records& r) {
  if (!HasBudgets(r) || r.metadata_use.requests.empty()) return;
  const uint64_t limit = CopyRoom(r).of_requests();
  while (static_cast<uint64_t>(r.metadata_use.request_bytes) > limit) {
    const auto most = std::ranges::max_element(
        r.metadata_use.requests, {}, [](const auto& entry) { return entry.second.bytes; });
    r.requests.Erase(*most->second.versions.begin());
  }
}

}  // namespace storpool::metadata
