// What the leading bridge does without being asked: it runs schedules, deletes the snapshots and
// volumes that it needs no longer, and keeps the repositories in order.
//
// Invariants: every decision follows from what exists now, so it can be repeated, and a missed
// interval is not made up for. Nothing is deleted for a location or schedule that is paused.
#pragma once

#include <vector>

#include "lib/backup/bridge/copies.h"
#include "lib/backup/bridge/location.h"

namespace storpool::backup {

// Listed before the state was last read, so that every job that needs one of them is known.
struct Inventory {
  std::vector<Volume> volumes;
  std::vector<Volume> snapshots;
  std::vector<Copy> copies;  // among the snapshots
};

// All go on after an error, and return the first. RunSchedules sets `took_snapshots`.
absl::Status RunSchedules(Cluster& cluster, const Locations& locations, const Inventory& inventory,
                          bool& took_snapshots);
// Backs up the volumes with kDueTag, each with the group that its schedule or last backup gives it.
absl::Status BackUpFailedBack(Cluster& cluster, const Location& location,
                              const Inventory& inventory);
absl::Status DeleteUnneeded(Cluster& cluster, const Locations& locations,
                            const Inventory& inventory);
// Holds the backups of other clusters that this one needs, and no others.
absl::Status KeepHolds(const Cluster& cluster, Location& location, const Inventory& inventory);
// Keeps the mark of each volume's last `site sendBack` up to date. It stays while the volume lacks
// that upload, or while older changes of the same origin exist or may still arrive. Also marks the
// volumes that have failed over, until they are sent back.
absl::Status KeepSendMarks(const Cluster& cluster, Location& location, const Inventory& inventory);
// Marks the backups of deleted projects, which a second site could not tell from a later project's.
absl::Status MarkFormerProjects(Cluster& cluster, Location& location, const Inventory& inventory);
// Drops cancelled uploads. On a full target, where no upload ends, it also applies retention.
absl::Status TidyRepository(const Cluster& cluster, Location& location, const Inventory& inventory);

}  // namespace storpool::backup
