// One run of the virtual world from one seed: set up, faults under load, healing, and everything
// that must hold then (design 7). A run is a function of its options.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"
#include "lib/sim/growth.h"
#include "lib/sim/health_checker.h"
#include "lib/sim/rollbacks.h"

namespace storpool::sim {

struct RunOptions {
  uint64_t seed = 0;
  bool faults = true;
  Duration load_time = Duration::Seconds(40);
  bool verbose = false;
  int metadata_daemons = 0;  // 0: as the seed says
  // The cluster is not aged, and there are no incidents, bad sectors, slow etcd or final admin
  // commands. Seeds that were pinned without these need it to draw the same faults.
  bool fresh = false;
  bool reactors = false;  // nodes and clients have several, whatever the seed says
  bool growth = false;    // disks have flash journals, tables are split, attached volumes move
  bool keys = false;      // disks are encrypted, their key server fails, the secret is rotated
  Seams seams;
};

// What a run exercised: a seed in which nothing happened proves nothing. Plain numbers.
struct RunCounts {
  uint64_t trace_hash = 0;
  uint64_t operations = 0;
  uint64_t epochs_opened = 0;  // of the chain that changed most
  uint64_t entries_voided = 0;
  uint64_t resync_bytes = 0;
  uint64_t lease_waits = 0;
  uint64_t confirmations = 0;
  uint64_t power_losses = 0;
  uint64_t crashes = 0;
  uint64_t client_crashes = 0;
  uint64_t metadata_crashes = 0;
  uint64_t metadata_lives = 0;  // until the last leader
  uint64_t partitions = 0;
  uint64_t drops = 0;
  uint64_t slow_links = 0;
  uint64_t pauses = 0;  // only in runs of virtual machines
  uint64_t reactor_stalls = 0;
  uint64_t dead_disks = 0;
  // Only in runs with such trouble (lib/sim/disk_trouble.h).
  uint64_t failed_disks = 0;
  uint64_t slow_disks = 0;
  uint64_t silent_disks = 0;
  uint64_t rotten_blocks = 0;
  uint64_t media_errors = 0;
  uint64_t repairs = 0;
  uint64_t stops = 0;
  uint64_t detaches = 0;
  SnapshotCounts snapshots;  // only in runs that take some
  CloneCounts clones;        // only in runs that make some
  RollbackCounts rollbacks;
  HealthCounts health;
  GrowthCounts growth;
  uint64_t rotations = 0;
  uint64_t keys_given = 0;
  uint64_t keys_refused = 0;
  Duration longest_request;
  Duration virtual_time;
};

struct RunReport {
  absl::Status status;
  std::string details;  // of a failure, for people
  RunCounts counts;
};

// A third of all seeds have bad disks, two disks a node or fewer copies than nodes.
inline bool HasTrouble(uint64_t seed) { return seed % 3 == 1; }

// In a fifth of all seeds a disk may die while its node restarts; never beside a disk that rots.
inline bool LosesDisk(uint64_t seed) { return seed % 13 >= 9 && !HasTrouble(seed); }

// A third of all seeds take snapshots, with bad disks and without.
inline bool TakesSnapshots(uint64_t seed) { return seed / 4 % 3 == 2; }

// Half of these make clones of them.
inline bool MakesClones(uint64_t seed) { return TakesSnapshots(seed) && seed % 2 == 1; }

// In three of seven the stores write and merge runs all the time, and keep no page of them.
inline bool HasSmallIndexes(uint64_t seed) { return seed % 7 >= 4; }

// In two of thirteen seeds a machine is cloned.
inline bool ClonesMachine(uint64_t seed) { return seed % 13 == 0 || seed % 13 == 4; }

// A fifth of all seeds have virtual machines, which are paused.
inline bool HasGuests(uint64_t seed) { return seed % 5 == 4; }

// Two of eleven seeds have disks that are scrubbed all the time.
inline bool HasScrubs(uint64_t seed) { return seed % 11 >= 9; }

// In a fifth of all seeds machines are rolled back; never beside a clone or a disk that dies.
inline bool HasRollbacks(uint64_t seed) {
  return seed / 10 % 3 == 2 && !ClonesMachine(seed) && !LosesDisk(seed);
}

// A seventh of all seeds have several metadata daemons, which share a log.
inline int MetadataDaemons(uint64_t seed) { return seed % 7 == 6 ? 3 : 1; }

// In two thirds of the aged clusters, clients have several reactors.
inline size_t ClientReactors(uint64_t seed) { return 1 + seed % 29 % 3; }

// In four of seventeen seeds an incident (incident.h) comes before the other faults.
inline bool HasIncident(uint64_t seed) { return seed % 17 % 4 == 3; }

// Three quarters of the aged clusters have the highest feature level from the start.
inline bool HasNewestLevel(uint64_t seed) { return seed % 19 % 4 != 0; }

// In a third of those, nodes have two disks and up to three reactors.
inline bool HasNodeReactors(uint64_t seed) { return HasNewestLevel(seed) && seed % 23 >= 15; }

RunReport Run(const RunOptions& options);

// One line.
std::string ToString(const SnapshotCounts& counts);
std::string ToString(const CloneCounts& counts);
std::string ToString(const RunCounts& counts);

}  // namespace storpool::sim
