// Fails over: plans, fetches the backups of the plan, then clones their copies under the volumes'
// names.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/failover_plan.h"
#include "lib/backup/bridge/task.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/owners.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

// A copy is good whatever has become of its backup.
AllSeries WithCopies(AllSeries all, const std::vector<Copy>& copies, const std::string& key) {
  for (const Copy& copy : copies) {
    if (copy.followed != key) continue;
    // As when a directory is not mounted.
    const Series unlisted = {.name = copy.of.series(), .error = "the location lists none at all"};
    Series& series = all.try_emplace(unlisted.name, unlisted).first->second;
    auto& backups = *series.index.mutable_backups();
    const auto listed = std::ranges::find(backups, copy.of.id(), &BackupInfo::id);
    BackupInfo& info = listed == backups.end() ? *backups.Add() = copy.of : *listed;
    info.clear_damaged();
    info.clear_unfinished();
  }
  for (auto& [name, series] : all) SortBackups(series.index);
  return all;
}

bool IsCloneOf(const Volume& volume, const Copy* copy) {
  return copy != nullptr && TagValue(volume.tags(), kOriginTag) == copy->snapshot.global_id();
}

// What is in the way of a clone of `copy`: nothing, that clone, or one from an earlier failover.
absl::StatusOr<const Volume*> FindOccupant(Cluster& cluster, const std::vector<Volume>& volumes,
                                           const std::string& name, const Copy* copy) {
  // A volume without a name at the first site has none here.
  const auto it =
      name.starts_with('~')
          ? std::ranges::find_if(volumes, [&](auto& one) { return IsCloneOf(one, copy); })
          : std::ranges::find(volumes, name, &Volume::name);
  if (it == volumes.end()) return nullptr;
  if (IsCloneOf(*it, copy)) return &*it;
  if (TagValue(it->tags(), kOriginTag).empty()) {
    return absl::AlreadyExistsError(
        absl::StrCat("another volume is named ", it->name(), "; rename it first"));
  }
  SP_RETURN_IF_ERROR(cluster.CheckDetached(*it));
  return &*it;
}

// A volume goes to the project of its name here, which the first site knows nothing of.
absl::Status AddDoubtsOfProjects(Cluster& cluster, const std::vector<Copy>& copies,
                                 FailOverPlan& plan) {
  SP_ASSIGN_OR_RETURN(const ProjectListAnswer projects, cluster.Projects());
  std::map<std::string, std::string> given_to;  // by series
  for (const Copy& copy : copies) {
    const std::string tag = TagValue(copy.snapshot.tags(), kGivenToTag);
    if (!tag.empty()) given_to[copy.of.series()] = tag;
  }
  for (const BackupInfo& info : plan.backups) {
    const Project& here = ProjectOfName(projects, info.volume()).project();
    if (here.name().empty()) continue;
    const std::string& before = given_to[info.series()];
    const std::string gets = absl::StrCat(", and project ", here.name(), " would get it");
    if (!info.project().empty() && info.project() != here.name()) {
      plan.doubts.push_back("volume " + info.volume() + " is of project " + info.project() + gets);
    } else if (!before.empty() && before != IdentityOf(here)) {
      plan.doubts.push_back("volume " + info.volume() + " has failed over to a former project" +
                            gets);
    }
  }
  return absl::OkStatus();
}

absl::Status NoteWhoGetsIt(Cluster& cluster, const std::string& name, const Copy& copy) {
  SP_ASSIGN_OR_RETURN(const ProjectListAnswer projects, cluster.Projects());
  const std::string owner = IdentityOf(ProjectOfName(projects, name).project());
  if (owner.empty()) return absl::OkStatus();
  VolumeUpdateRequest update;
  update.set_name(ByGlobalId(copy.snapshot.global_id()));
  update.set_snapshot(true);
  SetTag(*update.mutable_tags(), kGivenToTag, owner);
  return cluster.Call(update).status();
}

// Returns the number of the clone.
absl::StatusOr<uint64_t> CloneCopy(const Slice& slice, const std::string& name, const Copy& copy,
                                   const Volume* occupant) {
  if (occupant != nullptr && IsCloneOf(*occupant, &copy)) {
    AddResult(slice.job, absl::StrCat("volume ", name, " has failed over already, to ",
                                      slice.Describe(copy.of)));
    return occupant->id();
  }
  if (occupant != nullptr) {
    VolumeUpdateRequest aside;
    aside.set_name(ByGlobalId(occupant->global_id()));
    aside.set_rename(absl::StrCat(name.substr(0, 150), ".before-failover-", occupant->id()));
    SP_RETURN_IF_ERROR(slice.cluster.Call(aside).status());
    AddResult(slice.job, absl::StrCat("the former volume ", name, " is now ", aside.rename()));
  }
  SP_RETURN_IF_ERROR(NoteWhoGetsIt(slice.cluster, name, copy));
  VolumeCreateRequest create;
  if (!name.starts_with('~')) create.set_name(name);
  create.set_parent(ByGlobalId(copy.snapshot.global_id()));
  CopyUserTags(copy.snapshot.tags(), *create.mutable_tags());
  SetTag(*create.mutable_tags(), kOriginTag, copy.snapshot.global_id());
  SetTag(*create.mutable_tags(), kCopySeriesTag, SeriesAsTag(copy.of.series()));
  SP_ASSIGN_OR_RETURN(const VolumeCreateAnswer made, slice.cluster.Call(create));
  AddResult(slice.job, absl::StrCat("volume ", made.name(), " holds ", slice.Describe(copy.of)));
  return NumberOfGlobalId(made.global_id());
}

// Once a volume may have been cloned, the job's items say which copies were chosen.
absl::Status CloneItems(const Slice& slice, const std::vector<Copy>& copies) {
  SP_ASSIGN_OR_RETURN(const std::vector<Volume> volumes, slice.cluster.Volumes());
  bool is_marked = slice.location.is_readable(), can_hold = true;
  for (const BackupJob::Item& item : slice.job.items()) {
    const auto copy = std::ranges::find(copies, item.volume_id(),
                                        [](const Copy& one) { return one.snapshot.id(); });
    if (copy == copies.end()) return absl::NotFoundError("a copy was deleted; fail over again");
    const std::string& name = item.volume().empty() ? copy->of.volume() : item.volume();
    SP_ASSIGN_OR_RETURN(const Volume* occupant, FindOccupant(slice.cluster, volumes, name, &*copy));
    SP_ASSIGN_OR_RETURN(const uint64_t clone, CloneCopy(slice, name, *copy, occupant));
    // The upkeep repeats both. Without a hold, more may have to be sent back.
    is_marked =
        is_marked &&
        slice.location.AddSendMark(slice.location.MarkOfFailover(clone, copy->of.series())).ok();
    can_hold = can_hold && is_marked;
    const BackupInfo* origin = slice.location.Find(copy->of.series(), copy->of.id());
    if (origin == nullptr || !can_hold) continue;
    can_hold = slice.location.AddHold(slice.location.HoldOn(*origin, /*is_origin=*/true)).ok();
  }
  if (!is_marked) {
    AddResult(slice.job,
              "warning: this failover cannot be marked at the location yet; until it is, or 'site "
              "sendBack' has completed, a failback would apply changes of an earlier one");
  }
  slice.job.clear_items();
  return absl::OkStatus();
}

class FailOverTask final : public Task {
 public:
  absl::StatusOr<bool> Run(const Slice& slice) override {
    SP_ASSIGN_OR_RETURN(const std::vector<Copy> copies, ListCopies(slice.cluster));
    if (slice.job.items().empty()) {
      SP_ASSIGN_OR_RETURN(const FailOverPlan plan, Plan(slice, copies));
      if (slice.job.request().kind() == JobKind::PLAN_FAIL_OVER) {
        SP_RETURN_IF_ERROR(Show(slice, plan, copies));
        return true;
      }
      SP_RETURN_IF_ERROR(CheckDoubts(slice.job, plan.doubts));
      SP_ASSIGN_OR_RETURN(const bool has_all, Fetch(slice, plan, copies));
      if (!has_all) return false;
      SP_RETURN_IF_ERROR(Decide(slice, plan, copies));
    }
    SP_RETURN_IF_ERROR(CloneItems(slice, copies));
    return true;
  }

 private:
  // Later backups do not count, or a first site that goes on would keep it from ending.
  absl::Status ReadLocation(const Slice& slice) {
    const absl::Status status = slice.location.Refresh();
    if (absl::IsCancelled(status)) return status;
    if (!status.ok()) GiveUpFetching(std::string(status.message()));
    listed_ = slice.location.series();
    std::erase_if(listed_, [&](auto& one) { return !CanBeFollowed(slice.location, one.first); });
    if (slice.job.request().kind() == JobKind::PLAN_FAIL_OVER) return absl::OkStatus();
    return ForgetFailedCopying(slice);  // It gets another attempt.
  }

  void GiveUpFetching(const std::string& why) {
    can_fetch_ = false;
    failures_.push_back("cannot fetch the newest backups: " + why);
  }

  static absl::Status ForgetFailedCopying(const Slice& slice) {
    return slice.cluster.Update([&](State& state) {
      std::erase_if(state.jobs, [&](const auto& job) {
        return IsFollowJob(job.second, slice.location.key()) && !job.second.error().empty();
      });
      return absl::OkStatus();
    });
  }

  absl::StatusOr<FailOverPlan> Plan(const Slice& slice, const std::vector<Copy>& copies) {
    if (!std::exchange(has_listed_, true)) SP_RETURN_IF_ERROR(ReadLocation(slice));
    const std::string& key = slice.location.key();
    const auto at_hand = [&](const BackupInfo& info) {
      return FindCopy(copies, key, info) != nullptr ||
             (can_fetch_ && !unreadable_.contains({info.series(), info.id()}));
    };
    absl::StatusOr<FailOverPlan> plan =
        PlanFailOver(WithCopies(listed_, copies, key), at_hand, slice.job.request());
    if (!plan.ok() && !failures_.empty()) {
      return absl::Status(plan.status().code(),
                          absl::StrCat(plan.status().message(), "; ", failures_.front()));
    }
    if (!plan.ok()) return plan;
    plan->doubts.insert(plan->doubts.begin(), failures_.begin(), failures_.end());
    SP_RETURN_IF_ERROR(AddDoubtsOfProjects(slice.cluster, copies, *plan));
    return plan;
  }

  static absl::Status Show(const Slice& slice, const FailOverPlan& plan,
                           const std::vector<Copy>& copies) {
    for (const std::string& doubt : plan.doubts) AddResult(slice.job, "needs force: " + doubt);
    for (const std::string& note : plan.notes) AddResult(slice.job, note);
    SP_ASSIGN_OR_RETURN(const std::vector<Volume> volumes, slice.cluster.Volumes());
    for (const BackupInfo& info : plan.backups) {
      const Copy* copy = FindCopy(copies, slice.location.key(), info);
      const auto occupant = FindOccupant(slice.cluster, volumes, info.volume(), copy);
      if (!occupant.ok()) {
        AddResult(slice.job, absl::StrCat("would be refused: ", occupant.status().message()));
      } else if (*occupant != nullptr) {
        const bool stays = IsCloneOf(**occupant, copy);
        AddResult(slice.job,
                  absl::StrCat("the present volume ", info.volume(),
                               stays ? " has failed over to this backup already, and stays"
                                     : " would be renamed"));
      }
      AddResult(slice.job,
                absl::StrCat("volume ", info.volume(), " would get ", slice.Describe(info),
                             copy != nullptr ? "" : ", which must be downloaded first"));
    }
    return absl::OkStatus();
  }

  static absl::Status CheckNames(const Slice& slice, const FailOverPlan& plan,
                                 const std::vector<Copy>& copies) {
    SP_ASSIGN_OR_RETURN(const std::vector<Volume> volumes, slice.cluster.Volumes());
    for (const BackupInfo& info : plan.backups) {
      const Copy* copy = FindCopy(copies, slice.location.key(), info);
      SP_RETURN_IF_ERROR(FindOccupant(slice.cluster, volumes, info.volume(), copy).status());
    }
    return absl::OkStatus();
  }

  // Returns false while backups of the plan are being downloaded.
  absl::StatusOr<bool> Fetch(const Slice& slice, const FailOverPlan& plan,
                             const std::vector<Copy>& copies) {
    BackupGroups missing;
    for (const BackupInfo& info : plan.backups) {
      if (FindCopy(copies, slice.location.key(), info) == nullptr) missing.push_back({&info});
    }
    if (missing.empty() || !std::exchange(has_checked_names_, true)) {
      SP_RETURN_IF_ERROR(CheckNames(slice, plan, copies));
    }
    if (missing.empty()) return true;
    bool has_failures = false;
    for (const auto& [id, job] : slice.cluster.state().jobs) {
      if (!IsFollowJob(job, slice.location.key()) || !HasOutcome(job)) continue;
      has_failures = true;
      NoteFailure(job, missing);
    }
    SP_RETURN_IF_ERROR(has_failures ? ForgetFailedCopying(slice)
                                    : StartCopying(slice.cluster, slice.location.key(), missing));
    slice.job.set_not_before_seconds(slice.cluster.now_seconds() + 1);
    return false;
  }

  void NoteFailure(const BackupJob& job, const BackupGroups& missing) {
    if (job.item() >= static_cast<uint32_t>(job.items_size())) return;
    const BackupJob::Item& item = job.items(static_cast<int>(job.item()));
    const auto is_item = [&](const auto& group) {
      return group[0]->series() == item.series() && group[0]->id() == item.backup();
    };
    if (std::ranges::none_of(missing, is_item)) return;
    const absl::Status outcome = OutcomeOf(job);
    if (absl::IsNotFound(outcome)) {
      has_listed_ = false;  // The first site has deleted it.
    } else if (IsDamage(outcome)) {
      has_listed_ = false;  // It has marks now.
      unreadable_.emplace(item.series(), item.backup());
      failures_.push_back(absl::StrCat("cannot fetch backup ", item.backup(), ": ", job.error()));
    } else {
      GiveUpFetching(job.error());
    }
  }

  static absl::Status Decide(const Slice& slice, const FailOverPlan& plan,
                             const std::vector<Copy>& copies) {
    slice.job.clear_results();
    for (const std::string& doubt : plan.doubts) AddResult(slice.job, "forced: " + doubt);
    for (const std::string& note : plan.notes) AddResult(slice.job, note);
    for (const BackupInfo& info : plan.backups) {
      const Copy& copy = *FindCopy(copies, slice.location.key(), info);
      BackupJob::Item& item = *slice.job.add_items();
      item.set_volume_id(copy.snapshot.id());
      if (info.volume() != copy.of.volume()) item.set_volume(info.volume());  // It was renamed.
    }
    return slice.cluster.Save(slice.job);
  }

  AllSeries listed_;
  bool has_listed_ = false, can_fetch_ = true, has_checked_names_ = false;
  std::set<std::pair<std::string, std::string>> unreadable_;  // series and id
  std::vector<std::string> failures_;
};

}  // namespace

std::unique_ptr<Task> MakeFailOverTask() { return std::make_unique<FailOverTask>(); }

}  // namespace storpool::backup
