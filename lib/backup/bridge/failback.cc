#include "lib/backup/bridge/failback.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/owners.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

// Among the changes of one cluster: a later `site sendBack`, then the volume of a later failover.
std::pair<uint64_t, uint64_t> PositionOf(const BackupInfo& changes) {
  return {changes.group().empty() ? changes.order() : NumberOfGlobalId(changes.group()),
          NumberOfSeries(changes.series())};
}

struct FailBackStep {
  std::string name;
  Volume volume;  // empty: it is created
  BackupInfo changes;
  int index = 0;  // in the request
};

class FailBackPlan {
 public:
  explicit FailBackPlan(const Slice& slice) : slice_(slice), request_(slice.job.request()) {}

  absl::Status Make() {
    SP_RETURN_IF_ERROR(Load());
    absl::Status waiting;  // It does not wait for one volume if another cannot succeed.
    for (int i = 0; i < request_.volumes_size(); ++i) {
      FailBackStep step = {request_.volumes(i), {}, {}, i};
      SP_ASSIGN_OR_RETURN(step.volume, FindTarget(i));
      const absl::Status chosen = ChooseChanges(step);
      if (!chosen.ok() && !IsWaiting(chosen)) return chosen;
      waiting.Update(chosen);
      if (!chosen.ok()) continue;
      SP_ASSIGN_OR_RETURN(const bool was_applied, WasApplied(step));
      const std::string already = absl::StrCat("volume ", step.name, " has failed back to backup ",
                                               step.changes.id(), " already");
      if (was_applied) (request_.force() ? doubts : notes).push_back(already);
      if (was_applied && !request_.force()) continue;
      AddDoubts(step);
      steps.push_back(std::move(step));
    }
    SP_RETURN_IF_ERROR(waiting);
    if (steps.empty()) {
      return absl::AlreadyExistsError(
          notes.front() +
          "; run 'site sendBack' at the other site first, or add 'force' to apply it again");
    }
    if (std::ssize(steps) == request_.volumes_size()) NoteMissingMembers();
    return absl::OkStatus();
  }

  // Instead of Make: finds what speaks against the job's items by now.
  absl::Status Review() {
    SP_RETURN_IF_ERROR(Load());
    const BackupJob& job = slice_.job;
    for (const BackupJob::Item& item : job.items()) {
      const BackupInfo* changes = slice_.location.Find(item.series(), item.backup());
      if (changes == nullptr) {
        doubts.push_back("backup " + item.backup() + " was deleted");
        continue;
      }
      FailBackStep step = {item.volume(), {}, *changes};
      const auto volume = std::ranges::find(volumes_, item.volume_id(), &Volume::id);
      if (volume != volumes_.end()) step.volume = *volume;
      for (int i = 0; i < std::min(job.targets_size(), request_.volumes_size()); ++i) {
        if (ByGlobalId(job.targets(i).global_id()) == item.volume())
          step.name = request_.volumes(i);
      }
      if (FindLater(step).has_value()) doubts.push_back(PassedOver(step));
      AddDoubts(step);
    }
    return absl::OkStatus();
  }

  std::vector<FailBackStep> steps;
  std::vector<std::string> doubts, notes;

 private:
  // A `site sendBack`, as far as the repository knows of it. Of one upload the last state counts.
  struct Send {
    enum State { kUploading, kStopped, kRunning, kComplete };
    uint64_t order = 0;
    State state = kUploading;
    std::string series;
  };

  absl::Status Load() {
    SP_RETURN_IF_ERROR(slice_.location.Refresh());
    SP_ASSIGN_OR_RETURN(snapshots_, slice_.cluster.Snapshots());
    SP_ASSIGN_OR_RETURN(projects_, slice_.cluster.Projects());
    SP_ASSIGN_OR_RETURN(volumes_, slice_.cluster.Volumes());
    for (const auto& [name, series] : slice_.location.series()) {
      for (const BackupInfo& info : series.index.backups()) {
        if (IsSentBack(info) && !info.unfinished()) groups_.Add(info);
      }
    }
    return absl::OkStatus();
  }

  absl::StatusOr<Volume> FindTarget(int index) const {
    BackupJob& job = slice_.job;
    // Metadata records the targets, except for a plan and in release 8d6c3c7.
    if (index >= job.targets_size()) {
      const absl::StatusOr<VolumeInfoAnswer> found = slice_.cluster.Find(request_.volumes(index));
      if (!found.ok() && !absl::IsNotFound(found.status())) return found.status();
      AddTarget(found.ok() ? found->volume() : Volume(), job);
    }
    const std::string& id = job.targets(index).global_id();
    const auto it = std::ranges::find(volumes_, id, &Volume::global_id);
    if (it != volumes_.end() || id.empty()) return id.empty() ? Volume() : *it;
    return absl::NotFoundError(
        absl::StrCat(request_.volumes(index), " is a snapshot, or was deleted"));
  }

  bool IsOfThisVolume(const BackupInfo& changes, const Volume& volume) const {
    return volume.id() != 0 &&
           (changes.origin_series() == SeriesOf(slice_.cluster.uuid(), volume.id(), false) ||
            changes.origin_series() == AppliedTo(volume).origin_series);
  }

  // Of a volume that was deleted, or of a cluster that was replaced.
  bool IsOfFormerVolume(const BackupInfo& changes, const std::string& name) const {
    const std::string& origin = changes.origin_series();
    return changes.volume() == name &&
           (!slice_.location.IsOwn(origin) ||
            std::ranges::count(volumes_, NumberOfSeries(origin), &Volume::id) == 0);
  }

  // Whether the series has complete changes of this order, or later ones.
  bool HasArrived(const std::string& name, uint64_t order) const {
    const auto series = slice_.location.series().find(name);
    return series != slice_.location.series().end() &&
           std::ranges::any_of(series->second.index.backups(), [&](const BackupInfo& one) {
             return !one.unfinished() && one.order() >= order;
           });
  }

  // With all of its group. A member that was sent back again later may have been replaced.
  bool IsComplete(const BackupInfo& changes) const {
    const auto has_arrived = [&](uint64_t volume) {
      return HasArrived(SeriesOf(ClusterOf(changes.series()), volume, true),
                        NumberOfGlobalId(changes.group()));
    };
    if (changes.unfinished()) return false;
    if (changes.group_volumes().empty()) return groups_.IsWhole(changes);
    return std::ranges::all_of(changes.group_volumes(), has_arrived);
  }

  std::vector<const BackupInfo*> Candidates(const FailBackStep& step, bool needs_group) const {
    std::vector<const BackupInfo*> own, former;
    for (const auto& [name, series] : slice_.location.series()) {
      if (slice_.location.IsOwn(name) || !name.starts_with(request_.cluster())) continue;
      for (const BackupInfo& info : series.index.backups()) {
        if (info.origin_series().empty()) continue;
        // With force, what is still being uploaded does not count.
        if (request_.force() && (needs_group ? !IsComplete(info) : info.unfinished())) continue;
        if (IsOfThisVolume(info, step.volume)) own.push_back(&info);
        if (IsOfFormerVolume(info, step.name)) former.push_back(&info);
      }
    }
    if (own.empty() && former.empty() && needs_group) return Candidates(step, false);
    return own.empty() ? former : own;
  }

  absl::Status ChooseChanges(FailBackStep& step) {
    std::map<std::string, const BackupInfo*> last_sent;  // by cluster
    for (const BackupInfo* info : Candidates(step, /*needs_group=*/true)) {
      const BackupInfo*& last = last_sent[ClusterOf(info->series())];
      if (last == nullptr || PositionOf(*info) > PositionOf(*last)) last = info;
    }
    const BackupInfo* newest = nullptr;
    const BackupInfo* rival = nullptr;  // neither older nor newer
    for (const auto& [cluster, info] : last_sent) {
      const bool is_comparable =
          newest == nullptr || (info->origin_series() == newest->origin_series() &&
                                AgeOf(*info).first != AgeOf(*newest).first);
      if (!is_comparable) {
        rival = info;
      } else if (newest == nullptr || AgeOf(*newest) < AgeOf(*info)) {
        newest = info;
        rival = nullptr;
      }
    }
    if (newest == nullptr) {
      return absl::NotFoundError(absl::StrCat("no changes of volume ", step.name,
                                              " were sent back; run 'site sendBack' at the other "
                                              "site first"));
    }
    if (rival != nullptr) {
      return absl::InvalidArgumentError(absl::StrCat(
          "two clusters have sent back volume ", step.name, ": choose with 'cluster ",
          newest->series().substr(0, 8), "' or 'cluster ", rival->series().substr(0, 8), "'"));
    }
    step.changes = *newest;
    const std::optional<Send> later = FindLater(step);
    if (!later.has_value()) return absl::OkStatus();
    if (!request_.force()) return WhyNotLatest(step, *later);
    doubts.push_back(PassedOver(step));
    return absl::OkStatus();
  }

  // Whether a volume that has failed over from this series stands for the volume of the step.
  bool IsOriginOf(const FailBackStep& step, const std::string& origin) const {
    BackupInfo other;
    other.set_origin_series(origin);
    if (origin.empty()) return false;
    if (origin == step.changes.origin_series() || IsOfThisVolume(other, step.volume)) return true;
    const auto series = slice_.location.series().find(origin);
    if (series == slice_.location.series().end() || series->second.index.backups().empty())
      return false;
    other.set_volume(series->second.index.backups().rbegin()->volume());
    return !IsOfThisVolume(step.changes, step.volume) && IsOfFormerVolume(other, step.name);
  }

  // The step's changes are the latest of its volume, and complete, unless this finds a `site
  // sendBack` in any series. Between two clusters, only a later failover says which is later.
  std::optional<Send> FindLater(const FailBackStep& step) const {
    const BackupInfo& changes = step.changes;
    const auto is_same_cluster = [&](const std::string& series) {
      return ClusterOf(series) == ClusterOf(changes.series());
    };
    const auto counts = [&](const std::string& series, const std::string& origin) {
      return !slice_.location.IsOwn(series) && series.starts_with(request_.cluster()) &&
             (series == changes.series() || IsOriginOf(step, origin));
    };
    std::optional<Send> last;
    const auto add = [&](const Send& send) {
      const bool is_earlier =
          send.order < changes.order() || (send.order == changes.order() && !changes.unfinished());
      if (is_earlier && is_same_cluster(send.series)) return;
      if (!last || std::pair(send.order, send.state) > std::pair(last->order, last->state))
        last = send;
    };
    for (const auto& [name, series] : slice_.location.series()) {
      for (const BackupInfo& info : series.index.backups()) {
        if (!IsSentBack(info)) break;
        // Release 0.2.0 sets no marks, but each member of a group lists all of them.
        if (is_same_cluster(name) &&
            std::ranges::count(info.group_volumes(), NumberOfSeries(changes.series())) > 0 &&
            NumberOfGlobalId(info.group()) > changes.order()) {
          add({NumberOfGlobalId(info.group()), Send::kUploading, changes.series()});
        }
        const bool is_of_earlier_failover = info.origin_series() == changes.origin_series() &&
                                            AgeOf(info).first < AgeOf(changes).first;
        if (!counts(name, info.origin_series())) continue;
        if (is_of_earlier_failover && !is_same_cluster(name)) continue;
        if (name != changes.series() && !info.unfinished() && is_same_cluster(name) &&
            PositionOf(info) < PositionOf(changes))
          continue;
        add({info.order(), info.unfinished() ? Send::kUploading : Send::kComplete, name});
      }
    }
    for (const SendMark& mark : slice_.location.send_marks()) {
      if (mark.is_failover() || !counts(mark.series, mark.origin)) continue;
      if (HasArrived(mark.series, mark.order)) continue;
      add({mark.order, mark.is_running ? Send::kRunning : Send::kStopped, mark.series});
    }
    return last;
  }

  absl::Status WhyNotLatest(const FailBackStep& step, const Send& later) const {
    const std::string subject = "what was sent back of volume " + step.name;
    const std::string cluster = later.series.substr(0, 8);
    const std::string remedy =
        ClusterOf(later.series) == ClusterOf(step.changes.series())
            ? "run 'site sendBack' there again, or add 'force' to use the last complete changes"
            : "add 'cluster " + step.changes.series().substr(0, 8) + "' to ignore that cluster";
    if (later.state == Send::kComplete) {
      return absl::AbortedError(absl::StrCat(subject, " last by cluster ", cluster,
                                             " is of an earlier failover than backup ",
                                             step.changes.id(), "; ", remedy));
    }
    if (later.state == Send::kStopped) {
      return absl::AbortedError(absl::StrCat(
          subject,
          " is incomplete: its upload was cancelled, has failed or was deleted at cluster ",
          cluster, "; ", remedy));
    }
    BackupInfo all_uploads;  // It may be queued behind another.
    all_uploads.set_series(later.series);
    return WhyIncomplete(slice_, all_uploads, subject, remedy);
  }

  std::string PassedOver(const FailBackStep& step) const {
    const Send later = FindLater(step).value_or(Send());
    return absl::StrCat("a later 'site sendBack' of volume ", step.name, " by cluster ",
                        later.series.substr(0, 8), " is passed over; it is ",
                        later.state == Send::kComplete ? "complete" : "incomplete");
  }

  absl::StatusOr<bool> WasApplied(const FailBackStep& step) const {
    const BackupInfo& changes = step.changes;
    if (HasFailedBackTo(step.volume, changes)) return true;
    // Release 8d6c3c7 has set no tag, and a restore of metadata undoes it.
    for (const Volume& snapshot : snapshots_) {
      if (step.volume.id() == 0 || TagValue(snapshot.tags(), kCopyIdTag) != changes.id() ||
          TagValue(snapshot.tags(), kCopySeriesTag) != SeriesAsTag(changes.series())) {
        continue;
      }
      SP_ASSIGN_OR_RETURN(const VolumeInfoAnswer info,
                          slice_.cluster.Find(ByGlobalId(snapshot.global_id())));
      if (info.children() > 0 || snapshot.name().starts_with("failback@")) return true;
    }
    return false;
  }

  void NoteMissingMembers() {
    std::map<std::string, uint32_t> left;  // by group
    for (const FailBackStep& step : steps) {
      --left.try_emplace(Groups::KeyOf(step.changes), step.changes.group_size()).first->second;
    }
    for (const FailBackStep& step : steps) {
      if (std::exchange(left[Groups::KeyOf(step.changes)], 0) == 0) continue;
      notes.push_back(
          absl::StrCat("volume ", step.name, " was sent back with others that are not named here"));
    }
  }

  // A volume that is created again goes to the project of its name, which may be another by now.
  const Project* LaterProjectOf(const FailBackStep& step) const {
    const std::string& origin = step.changes.origin_series();
    if (step.volume.id() != 0 || !slice_.location.IsOwn(origin)) return nullptr;
    const Project& now = ProjectOfName(projects_, step.name).project();
    return now.id() > NumberOfSeries(origin) ? &now : nullptr;
  }

  void AddDoubts(const FailBackStep& step) {
    const BackupInfo& changes = step.changes;
    const std::string subject =
        absl::StrCat("the changes of volume ", step.name, " in backup ", changes.id());
    if (changes.damaged())
      notes.push_back(subject + " are damaged; 'site sendBack' sends them again");
    if (step.volume.id() != 0 && !IsOfThisVolume(changes, step.volume)) {
      doubts.push_back(subject + " are of a former volume of this name");
    }
    if (const Project* later = LaterProjectOf(step)) {
      doubts.push_back(absl::StrCat(subject, " are of a volume that is older than project ",
                                    later->name(), ", which would get them"));
    }
    if (HasFailedOverSince(step)) {
      doubts.push_back(subject +
                       " are from before its last failover; run 'site sendBack' first, for the "
                       "volume that it has created");
    }
    for (const auto& [name, series] : slice_.location.series()) {
      if (series.error.empty() || !name.ends_with("-changes")) continue;
      doubts.push_back(absl::StrCat("newer changes may exist: ", series.error));
    }
  }

  // Release 0.2.0 sets no marks. Its holds tell, unless both failovers took the same backup.
  bool HasFailedOverSince(const FailBackStep& step) const {
    const BackupInfo& changes = step.changes;
    const Location& location = slice_.location;
    const auto is_later = [&](const std::string& series, const std::string& origin) {
      return ClusterOf(series) == ClusterOf(changes.series()) &&
             NumberOfSeries(series) > NumberOfSeries(changes.series()) && IsOriginOf(step, origin);
    };
    for (const SendMark& mark : location.send_marks()) {
      if (is_later(mark.series, mark.origin)) return true;
    }
    for (const auto& [name, series] : location.series()) {
      const auto& backups = series.index.backups();
      if (!backups.empty() && is_later(name, backups[0].origin_series())) return true;
    }
    const auto has_origin_after = [&](const std::string& name, uint64_t order) {
      const auto series = location.series().find(name);
      return series != location.series().end() &&
             std::ranges::any_of(series->second.index.backups(), [&](const BackupInfo& one) {
               return one.order() > order && location.IsOrigin(one);
             });
    };
    const std::string own = SeriesOf(slice_.cluster.uuid(), step.volume.id(), false);
    return has_origin_after(changes.origin_series(), AgeOf(changes).first) ||
           (own != changes.origin_series() && has_origin_after(own, 0));
  }

  const Slice& slice_;
  const BackupJobCreateRequest& request_;
  std::vector<Volume> volumes_, snapshots_;
  ProjectListAnswer projects_;
  Groups groups_;
};

class FailBackPlanTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    FailBackPlan plan(slice);
    const absl::Status made = plan.Make();
    if (IsWaiting(made)) {
      AddResult(slice.job, "would wait: a later 'site sendBack' is still being uploaded");
      return true;
    }
    SP_RETURN_IF_ERROR(made);
    for (const std::string& doubt : plan.doubts) AddResult(slice.job, "needs force: " + doubt);
    for (const std::string& note : plan.notes) AddResult(slice.job, note);
    for (const FailBackStep& step : plan.steps) {
      const absl::Status detached =
          step.volume.id() == 0 ? absl::OkStatus() : slice.cluster.CheckDetached(step.volume);
      if (!detached.ok())
        AddResult(slice.job, absl::StrCat("would be refused: ", detached.message()));
      AddResult(slice.job, absl::StrCat(step.volume.id() == 0 ? "a new volume " : "volume ",
                                        step.name, " would get ", slice.Describe(step.changes)));
    }
    return true;
  }
};

}  // namespace

absl::Status CheckUnused(Cluster& cluster, const Volume& volume, const BackupJob::Target& target) {
  SP_RETURN_IF_ERROR(cluster.CheckDetached(volume));
  if (volume.next_generation() == target.next_generation()) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat("volume ", volume.name(),
                                         " may have been written since this job was created; to "
                                         "fail back all the same, run 'site failBack' again"));
}

absl::Status ResolveFailBack(const Slice& slice) {
  FailBackPlan plan(slice);
  SP_RETURN_IF_ERROR(plan.Make());
  SP_RETURN_IF_ERROR(CheckDoubts(slice.job, plan.doubts));
  google::protobuf::RepeatedPtrField<BackupJob::Item> items;
  for (const FailBackStep& step : plan.steps) {
    const bool exists = step.volume.id() != 0;
    if (exists) {
      SP_RETURN_IF_ERROR(CheckUnused(slice.cluster, step.volume, slice.job.targets(step.index)));
    }
    BackupJob::Item& item = *items.Add();
    item.set_volume(exists ? ByGlobalId(step.volume.global_id()) : step.name);
    item.set_volume_id(step.volume.id());
    item.set_backup(step.changes.id());
    item.set_series(step.changes.series());
    item.set_failed_back(TagValue(step.volume.tags(), kFailedBackTag));
  }
  *slice.job.mutable_items() = items;
  for (const std::string& doubt : plan.doubts) AddResult(slice.job, "forced: " + doubt);
  for (const std::string& note : plan.notes) AddResult(slice.job, note);
  return absl::OkStatus();
}

absl::StatusOr<bool> ConfirmFailBack(const Slice& slice) {
  BackupJob& job = slice.job;
  FailBackPlan plan(slice);
  SP_RETURN_IF_ERROR(plan.Review());
  if (plan.doubts.empty() || job.request().force()) {
    for (const std::string& doubt : plan.doubts) {
      const std::string line = "forced: " + doubt;
      if (std::ranges::count(job.results(), line) == 0) AddResult(job, line);
    }
    return true;
  }
  job.clear_items();
  job.clear_item();
  job.clear_work();
  job.clear_offset_bytes();
  job.clear_size_bytes();
  job.clear_results();
  return false;
}

std::unique_ptr<Task> MakeFailBackPlanTask() { return std::make_unique<FailBackPlanTask>(); }

}  // namespace storpool::backup
