// Fails over: fetches the newest backups, then clones their copies under the volumes' names.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/civil_time.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/task.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

using CopiesByVolume = std::map<std::string, const Copy*>;

bool IsRequested(const BackupJob& job, const std::string& volume) {
  const auto& volumes = job.request().volumes();
  return volumes.empty() || std::ranges::count(volumes, volume) > 0;
}

// The newest copy of each requested volume whose group is whole; with force, else the newest.
absl::StatusOr<CopiesByVolume> NewestCopies(const Slice& slice, const std::vector<Copy>& copies) {
  const Groups groups = GroupsOf(copies, slice.location.key());
  CopiesByVolume newest;
  for (const Copy& copy : copies) {
    if (copy.followed != slice.location.key() || !IsRequested(slice.job, copy.of.volume()))
      continue;
    const Copy*& chosen = newest[copy.of.volume()];
    if (chosen != nullptr && ClusterOf(chosen->of.series()) != ClusterOf(copy.of.series())) {
      return absl::InvalidArgumentError(
          absl::StrCat("two clusters have a volume ", copy.of.volume(), "; clone snapshot ",
                       chosen->snapshot.name(), " or ", copy.snapshot.name(), " instead"));
    }
    if (chosen == nullptr || groups.IsWhole(copy.of) || !groups.IsWhole(chosen->of)) chosen = &copy;
  }
  for (const std::string& name : slice.job.request().volumes()) {
    if (newest.contains(name)) continue;
    return absl::NotFoundError(absl::StrCat("there is no copy of another cluster's volume ", name));
  }
  if (newest.empty())
    return absl::NotFoundError("there are no copies of another cluster's volumes");
  for (const auto& [name, copy] : newest) {
    if (groups.IsWhole(copy->of) || slice.job.request().force()) continue;
    return absl::AbortedError(absl::StrCat("the group of volume ", name,
                                           " is incomplete; add 'force' to fail over without "
                                           "its other members"));
  }
  return newest;
}

// Adds the other members of their groups. A group wins over a single copy and over an older group.
CopiesByVolume WithGroups(const Slice& slice, const std::vector<Copy>& copies,
                          const CopiesByVolume& newest) {
  std::set<std::string> groups;
  for (const auto& [name, copy] : newest) {
    if (copy->of.group_size() > 1) groups.insert(Groups::KeyOf(copy->of));
  }
  CopiesByVolume chosen = newest;
  for (const Copy& copy : copies) {
    if (copy.followed != slice.location.key()) continue;
    if (groups.contains(Groups::KeyOf(copy.of))) chosen[copy.of.volume()] = &copy;
  }
  return chosen;
}

// What is in the way of a clone of `copy`: nothing, that clone, or one from an earlier failover.
absl::StatusOr<const Volume*> FindOccupant(Cluster& cluster, const std::vector<Volume>& volumes,
                                           const Copy& copy) {
  const auto is_clone = [&](const Volume& volume) {
    return TagValue(volume.tags(), kOriginTag) == copy.snapshot.global_id();
  };
  // A volume without a name at the first site has none here.
  const auto it = copy.of.volume().starts_with('~')
                      ? std::ranges::find_if(volumes, is_clone)
                      : std::ranges::find(volumes, copy.of.volume(), &Volume::name);
  if (it == volumes.end()) return nullptr;
  if (is_clone(*it)) return &*it;
  if (SeriesOfTag(TagValue(it->tags(), kCopySeriesTag)) != copy.of.series()) {
    return absl::AlreadyExistsError(
        absl::StrCat("another volume is named ", it->name(), "; rename it first"));
  }
  SP_RETURN_IF_ERROR(cluster.CheckDetached(*it));
  return &*it;
}

absl::Status CloneCopy(const Slice& slice, const Copy& copy, const Volume* occupant) {
  const std::string& name = copy.of.volume();
  if (occupant != nullptr && TagValue(occupant->tags(), kOriginTag) == copy.snapshot.global_id()) {
    AddResult(slice.job, absl::StrCat("volume ", name, " has failed over already"));
    return absl::OkStatus();
  }
  if (occupant != nullptr) {
    VolumeUpdateRequest aside;
    aside.set_name(ByGlobalId(occupant->global_id()));
    aside.set_rename(absl::StrCat(name.substr(0, 150), ".before-failover-", slice.job.id()));
    SP_RETURN_IF_ERROR(slice.cluster.Call(aside).status());
    AddResult(slice.job, absl::StrCat("the former volume ", name, " is now ", aside.rename()));
  }
  VolumeCreateRequest create;
  if (!name.starts_with('~')) create.set_name(name);
  create.set_parent(ByGlobalId(copy.snapshot.global_id()));
  CopyUserTags(copy.snapshot.tags(), *create.mutable_tags());
  SetTag(*create.mutable_tags(), kOriginTag, copy.snapshot.global_id());
  SetTag(*create.mutable_tags(), kCopySeriesTag, SeriesAsTag(copy.of.series()));
  SP_ASSIGN_OR_RETURN(const VolumeCreateAnswer made, slice.cluster.Call(create));
  const absl::CivilSecond time = absl::CivilSecond(1970) + copy.of.created_seconds();
  AddResult(slice.job, absl::StrCat("volume ", made.name(), " holds backup ", copy.of.id(), " of ",
                                    absl::FormatCivilTime(time), "Z"));
  return absl::OkStatus();
}

class FailOverTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    SP_ASSIGN_OR_RETURN(const std::vector<Volume> snapshots, slice.cluster.Snapshots());
    const std::vector<Copy> copies = CopiesAmong(snapshots);
    // Once a volume may have been cloned, the choice of copies stands.
    if (slice.job.items().empty()) {
      SP_ASSIGN_OR_RETURN(const bool is_current, CatchUp(slice, copies));
      if (!is_current) return false;
    }
    SP_ASSIGN_OR_RETURN(const CopiesByVolume chosen, Choose(slice, copies));
    SP_ASSIGN_OR_RETURN(const std::vector<Volume> volumes, slice.cluster.Volumes());
    std::vector<std::pair<const Copy*, const Volume*>> plan;
    for (const auto& [name, copy] : chosen) {
      SP_ASSIGN_OR_RETURN(const Volume* occupant, FindOccupant(slice.cluster, volumes, *copy));
      plan.emplace_back(copy, occupant);
    }
    slice.job.clear_items();
    for (const auto& [copy, occupant] : plan)
      slice.job.add_items()->set_volume_id(copy->snapshot.id());
    SP_RETURN_IF_ERROR(slice.cluster.Save(slice.job));
    for (const auto& [copy, occupant] : plan) SP_RETURN_IF_ERROR(CloneCopy(slice, *copy, occupant));
    slice.job.clear_items();
    return true;
  }

 private:
  static absl::StatusOr<CopiesByVolume> Choose(const Slice& slice,
                                               const std::vector<Copy>& copies) {
    if (slice.job.items().empty()) {
      SP_ASSIGN_OR_RETURN(const CopiesByVolume newest, NewestCopies(slice, copies));
      return WithGroups(slice, copies, newest);
    }
    CopiesByVolume chosen;
    for (const BackupJob::Item& item : slice.job.items()) {
      const auto copy = std::ranges::find(copies, item.volume_id(),
                                          [](const Copy& one) { return one.snapshot.id(); });
      if (copy == copies.end()) return absl::NotFoundError("a copy was deleted; fail over again");
      chosen[copy->of.volume()] = &*copy;
    }
    return chosen;
  }

  // Returns false while newer backups are being downloaded.
  absl::StatusOr<bool> CatchUp(const Slice& slice, const std::vector<Copy>& copies) {
    if (!has_refreshed_) {
      const absl::Status status = slice.location.Refresh();
      if (absl::IsCancelled(status)) return status;
      if (!status.ok()) return Outdated(slice, std::string(status.message()));
      has_refreshed_ = true;
    }
    const auto is_requested = [&](const std::string& name) { return IsRequested(slice.job, name); };
    SP_RETURN_IF_ERROR(StartFollowing(slice.cluster, slice.location, copies, is_requested));
    std::string failure;
    for (const auto& [id, job] : slice.cluster.state().jobs) {
      if (job.request().kind() != JobKind::FOLLOW || job.location_key() != slice.location.key() ||
          job.state() == BackupJob::DONE ||
          std::ranges::none_of(job.items(), is_requested, &BackupJob::Item::volume)) {
        continue;
      }
      if (!HasOutcome(job)) {
        slice.job.set_not_before_seconds(slice.cluster.now_seconds() + 1);
        return false;
      }
      failure = job.error();
    }
    return failure.empty() ? true : Outdated(slice, failure);
  }

  static absl::StatusOr<bool> Outdated(const Slice& slice, const std::string& why) {
    if (!slice.job.request().force()) {
      return absl::AbortedError(absl::StrCat("cannot fetch the newest backups: ", why,
                                             "; add 'force' to use the copies that are here"));
    }
    AddResult(slice.job, "newer backups may exist: " + why);
    return true;
  }

  bool has_refreshed_ = false;
};

}  // namespace

std::unique_ptr<Task> MakeFailOverTask() { return std::make_unique<FailOverTask>(); }

}  // namespace storpool::backup
