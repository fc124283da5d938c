#include "lib/backup/bridge/failover_plan.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/backup/bridge/copies.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

template <class Predicate>
const BackupInfo* NewestThat(const Series& series, const Predicate& holds) {
  const auto& backups = series.index.backups();
  const auto it = std::find_if(backups.rbegin(), backups.rend(), holds);
  return it == backups.rend() ? nullptr : &*it;
}

// A volume of one cluster.
struct Candidate {
  const Series* series = nullptr;
  const BackupInfo* newest = nullptr;  // that is finished; it tells the volume's name
};

bool WasUploadedAfter(const Candidate& one, const Candidate& other) {
  return std::ranges::any_of(one.newest->after(), [&](const BackupInfo::Position& position) {
    return position.series() == other.series->name && position.order() >= other.newest->order();
  });
}

class Planner {
 public:
  Planner(const AllSeries& known, const std::function<bool(const BackupInfo&)>& at_hand,
          const BackupJobCreateRequest& request)
      : known_(known), at_hand_(at_hand), request_(request) {
    for (const auto& [name, series] : known) {
      if (!name.starts_with(request.cluster())) continue;
      const BackupInfo* newest = NewestThat(series, [](auto& one) { return !one.unfinished(); });
      if (newest == nullptr) continue;
      // A name that was used again means the later volume.
      Candidate& candidate = candidates_[newest->volume()][ClusterOf(name)];
      if (!candidate.newest || candidate.newest->order() < newest->order()) {
        candidate = {&series, newest};
      }
      for (const BackupInfo& info : series.index.backups()) {
        if (IsUsable(info)) groups_.Add(info);
        if (info.group_size() > 1) members_[Groups::KeyOf(info)].push_back(&series);
      }
    }
  }

  absl::StatusOr<FailOverPlan> Run() {
    std::vector<std::string> names(request_.volumes().begin(), request_.volumes().end());
    for (const auto& [name, clusters] : candidates_) {
      // The other ones are exported snapshots whose volume was gone.
      if (!request_.volumes().empty() || name.contains('@')) continue;
      const auto is_former = [](const auto& one) { return one.second.newest->of_former_project(); };
      if (!std::ranges::all_of(clusters, is_former)) {
        names.push_back(name);
      } else {
        plan_.notes.push_back(
            "volume " + name +
            " is left out, because its project was deleted, or a later one has its prefix");
      }
    }
    std::vector<Candidate> left;
    for (const std::string& name : names) {
      SP_ASSIGN_OR_RETURN(const Candidate candidate, ChooseCluster(name));
      if (chosen_.emplace(name, nullptr).second) left.push_back(candidate);
    }
    while (!left.empty()) {
      const Candidate candidate = left.back();
      left.pop_back();
      const BackupInfo* backup = chosen_[candidate.newest->volume()] = ChooseBackup(candidate);
      if (backup != nullptr) AddMembers(*backup, left);
    }
    for (const auto& [name, backup] : chosen_) {
      if (backup == nullptr) continue;
      plan_.backups.push_back(*backup);
      plan_.backups.back().set_volume(name);
    }
    if (!plan_.backups.empty()) return plan_;
    if (!plan_.doubts.empty()) return absl::NotFoundError(plan_.doubts.front());
    return absl::NotFoundError(plan_.notes.empty()
                                   ? "there are no backups of another cluster's volumes"
                                   : plan_.notes.front());
  }

 private:
  bool IsUsable(const BackupInfo& info) const {
    return IsGood(info) && !info.foreign() && at_hand_(info);
  }

  absl::StatusOr<Candidate> ChooseCluster(const std::string& name) {
    const auto found = candidates_.find(name);
    if (found == candidates_.end()) {
      return absl::NotFoundError(absl::StrCat("there is no backup of another cluster's volume ",
                                              name, "; 'backup list' shows all"));
    }
    const std::map<std::string, Candidate>& clusters = found->second;
    if (clusters.size() == 1) return clusters.begin()->second;
    std::vector<std::string> options;
    options.reserve(clusters.size());
    for (const auto& [uuid, one] : clusters)
      options.push_back("'cluster " + uuid.substr(0, 8) + "'");
    const std::string text = absl::StrCat(clusters.size(), " clusters have a volume ", name,
                                          ": choose with ", absl::StrJoin(options, " or "));
    for (const auto& one : clusters) {
      const auto is_earlier = [&](const auto& other) {
        return other.first == one.first || WasUploadedAfter(one.second, other.second);
      };
      if (!std::ranges::all_of(clusters, is_earlier)) continue;
      plan_.doubts.push_back(
          absl::StrCat(text, "; cluster ", one.first.substr(0, 8), " has backed it up last"));
      return one.second;
    }
    return absl::InvalidArgumentError(text);
  }

  // Whether each other member is there, or has gone on without this volume.
  bool IsComplete(const BackupInfo& info) const {
    if (groups_.IsWhole(info)) return true;
    const uint64_t own = NumberOfSeries(info.series());
    const auto is_there_or_later = [&](const BackupInfo& one) {
      if (one.group() == info.group()) return IsUsable(one);
      return IsGood(one) && one.order() > info.order() && !one.group_volumes().empty() &&
             std::ranges::count(one.group_volumes(), own) == 0;
    };
    return !info.group_volumes().empty() &&
           std::ranges::all_of(info.group_volumes(), [&](uint64_t volume) {
             const auto series = known_.find(SeriesOf(ClusterOf(info.series()), volume, false));
             return series != known_.end() && NewestThat(series->second, is_there_or_later);
           });
  }

  const BackupInfo* ChooseBackup(const Candidate& candidate) {
    const Series& series = *candidate.series;
    const std::string subject = "volume " + candidate.newest->volume();
    const auto doubt = [&](const auto&... words) {
      plan_.doubts.push_back(absl::StrCat(subject, words...));
    };
    if (!series.error.empty()) doubt(" may have newer backups: ", series.error);
    if (candidate.newest->of_former_project()) {
      doubt(" is of a project that was deleted, or a later project has its prefix");
    }
    const BackupInfo* good = NewestThat(series, [](auto& one) { return IsGood(one); });
    const BackupInfo* usable = NewestThat(series, [this](auto& one) { return IsUsable(one); });
    const bool is_foreign = good != nullptr && good->foreign();
    if (is_foreign)
      doubt(": its newest backup, ", good->id(),
            ", was made by a clone of its cluster, and is not used");
    if (usable == nullptr) {
      doubt(good == nullptr || is_foreign ? " has no good backup"
                                          : " has no backup that can be fetched");
      return nullptr;
    }
    if (const BackupInfo& last = *series.index.backups().rbegin(); &last != good) {
      plan_.notes.push_back(absl::StrCat("the newest backup of ", subject, ", ", last.id(), ", is ",
                                         last.damaged() ? "damaged" : "unfinished"));
    }
    if (usable != good && !is_foreign)
      doubt(" has a newer backup, ", good->id(), ", that cannot be fetched");
    if (IsComplete(*usable)) return usable;
    const BackupInfo* whole =
        NewestThat(series, [this](auto& one) { return IsUsable(one) && groups_.IsWhole(one); });
    doubt(": the group of its backup ", usable->id(), " is incomplete, ",
          whole == nullptr ? "and it has no earlier one"
                           : "so it gets the earlier backup " + whole->id());
    return whole == nullptr ? usable : whole;
  }

  void AddMembers(const BackupInfo& backup, std::vector<Candidate>& left) {
    const auto is_of_group = [&](const BackupInfo& one) { return one.group() == backup.group(); };
    for (const Series* series : members_[Groups::KeyOf(backup)]) {
      const BackupInfo* newest = NewestThat(*series, [](auto& one) { return !one.unfinished(); });
      const Candidate& member = candidates_.at(newest->volume()).at(ClusterOf(series->name));
      if (member.series != series || newest->of_former_project()) continue;
      if (chosen_.emplace(newest->volume(), nullptr).second) left.push_back(member);
      const BackupInfo* good = NewestThat(*series, [](auto& one) { return IsGood(one); });
      if (good == nullptr || is_of_group(*good) || good->order() < backup.order()) continue;
      if (!IsComplete(*good)) continue;  // That is a doubt already.
      plan_.notes.push_back(absl::StrCat("volumes ", backup.volume(), " and ", newest->volume(),
                                         " were in one group, but the latter has newer backups"));
    }
  }

  const AllSeries& known_;
  const std::function<bool(const BackupInfo&)>& at_hand_;
  const BackupJobCreateRequest& request_;
  std::map<std::string, std::map<std::string, Candidate>> candidates_;  // by name and cluster
  Groups groups_;
  std::map<std::string, std::vector<const Series*>> members_;  // by group
  std::map<std::string, const BackupInfo*> chosen_;            // by name; nullptr: none
  FailOverPlan plan_;
};

}  // namespace

absl::StatusOr<FailOverPlan> PlanFailOver(const AllSeries& known,
                                          const std::function<bool(const BackupInfo&)>& at_hand,
                                          const BackupJobCreateRequest& request) {
  return Planner(known, at_hand, request).Run();
}

}  // namespace storpool::backup
