// The parts and steps of one run (run.h).
//
// Invariant: the members are made in their order here, which decides the random numbers of a seed.
#pragma once

#include <optional>
#include <string>

#include "lib/sim/admin_load.h"
#include "lib/sim/checkers.h"
#include "lib/sim/cloned_machine.h"
#include "lib/sim/dashboard_user.h"
#include "lib/sim/disk_death.h"
#include "lib/sim/disk_trouble.h"
#include "lib/sim/key_changes.h"
#include "lib/sim/nemesis.h"
#include "lib/sim/restrictions.h"
#include "lib/sim/rollbacks.h"
#include "lib/sim/run.h"
#include "lib/sim/shared_volume.h"

namespace storpool::sim {

// The cluster that the seed and its features ask for.
ClusterOptions OptionsOf(const RunOptions& options, SharedVolume& shared);

class OneRun {
 public:
  OneRun(const RunOptions& options, RunReport& report);

  void Run();

 private:
  bool Has(Feature feature) const { return options_.features.Has(feature); }

  // Set-up and faults: run.cc.
  absl::Status Steps();
  absl::Status SiteIncident();
  absl::Status SetTrashRetention(uint32_t seconds);
  absl::Status SetBackgroundLimit(uint64_t bytes_per_second);
  absl::Status PlanDiskDeath();
  absl::Status RunFaults();
  static absl::Status Named(const std::string& step, const absl::Status& status);

  // What must hold after the last fault: run_recovery.cc.
  absl::Status Recover();
  void LookAtWaits();
  void AttachAgain();
  absl::Status ReadClone();
  absl::Status ReadAfterMerges();
  absl::Status ReadSnapshots();
  absl::Status AwaitMoves();
  absl::Status AwaitDefragmentation();
  absl::Status AtRest();
  absl::Status Verdicts();

  // Counts, and the details of a failure: run_report.cc.
  void Count();
  void CountWork(RunCounts& counts);
  void Describe();

  const RunOptions& options_;
  RunReport& report_;
  SharedVolume shared_{options_.seed};
  Cluster cluster_;
  ClonedMachine cloned_{cluster_, options_.seed};
  Nemesis nemesis_;
  Watch watch_;
  HealthChecker health_{cluster_};
  ErasureChecker erasures_{cluster_};
  Rollbacks rollbacks_{cluster_, watch_, erasures_, options_.seed};
  Growth growth_{cluster_, options_.features, options_.seed};
  AdminLoad admin_{cluster_, options_.features, options_.seed};
  KeyChanges keys_{cluster_, options_.seed};
  Restrictions restrictions_{cluster_, options_.seed};
  DashboardUser page_{cluster_, options_.seed};
  std::optional<DiskTrouble> trouble_;
  std::optional<DiskDeath> disk_death_;
  std::optional<Instant> healthy_since_;  // after the last fault
  Instant news_until_;
  uint64_t first_leader_ = 0;  // SimMetadata::life before the faults
  absl::Status waited_, led_, rekeyed_;
};

}  // namespace storpool::sim
