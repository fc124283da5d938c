// Which backup each volume gets in a failover. Pure.
//
// Invariants: only `order` says which backup is newer. Whatever is not the newest good backup of
// its volume, in a complete group, comes with a doubt.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "lib/backup/repository/repository.h"

namespace storpool::backup {

struct FailOverPlan {
  std::vector<BackupInfo> backups;  // by volume
  std::vector<std::string> doubts;  // sentences; the failover needs `force` unless there is none
  std::vector<std::string> notes;
};

// `known` has the volumes of other clusters. Of their good backups only those that are `at_hand`
// can be chosen.
absl::StatusOr<FailOverPlan> PlanFailOver(const AllSeries& known,
                                          const std::function<bool(const BackupInfo&)>& at_hand,
                                          const BackupJobCreateRequest& request);

}  // namespace storpool::backup
