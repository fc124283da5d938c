// Which backups retention deletes.
//
// Invariants: damage changes nothing in favour of deletion: a damaged backup stays as long as a
// good one would, and takes no good one's place. A backup stays while a job or another cluster
// needs it.
#pragma once

#include <string>

#include "lib/backup/bridge/location.h"

namespace storpool::backup {

// Those of this schedule. Without one: all but the newest of what was sent back, and no others.
BackupNumbers Expired(const Cluster& cluster, const Location& location, const Series& series,
                      const std::string& schedule);

// Whether MIN_AGE_DAYS protects it.
bool IsTooYoung(const Cluster& cluster, const Location& location, const BackupInfo& info);

// Commits a change that only drops what `prune` says, unless that is nothing in the series as it
// was last read, and its index is up to date.
absl::Status PruneSeries(Location& location, const std::string& series,
                         const Location::Prune& prune);

}  // namespace storpool::backup
