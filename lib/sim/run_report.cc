// Fills the report of a run.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/sim/one_run.h"

namespace storpool::sim {

void OneRun::Count() {
  const WorkloadCounts& load = cluster_.load().counts();
  const Site& site = cluster_.site();
  RunCounts& counts = report_.counts;
  counts.trace_hash = cluster_.world().trace().hash();
  counts.operations = load.ended;
  counts.entries_voided = site.ledger.voided();
  counts.longest_request = load.longest;
  counts.epochs_opened = watch_.epochs_opened();
  counts.lease_waits = watch_.lease_waits();
  counts.resync_bytes = site.traffic.resync_bytes;
  counts.confirmations = site.traffic.confirmations;
  counts.media_errors = site.traffic.media_errors;
  counts.repairs = site.traffic.repairs;
  counts.health = health_.counts();
  counts.moves = growth_.counts();
  if (const SnapshotLoad* snapshots = cluster_.snapshots()) counts.snapshots = snapshots->counts();
  if (const CloneLoad* clones = cluster_.clones()) counts.clones = clones->counts();
  counts.virtual_time = cluster_.world().now() - Instant();
  CountWork(counts);
}

// Completes what the parts of the run have counted in Site::work.
void OneRun::CountWork(RunCounts& counts) {
  using enum Feature;
  Work& work = counts.work = cluster_.site().work;
  for (const Feature once : {kAged, kOldLevel, kIncident, kLongOutage}) work[once] = 1;
  work[kOneCopy] = work[kTwoCopies] = work[kTwoDisks] = cluster_.load().counts().written;
  work[kMetadataQuorum] = std::max(cluster_.metadata().life(), first_leader_) - first_leader_;
  work[kSmallIndexes] = cluster_.site().traffic.device_reads;
  work[kCleaning] = cluster_.site().ledger.cleaned_bytes() >> 10;
  work[kHardDisks] = cluster_.site().ledger.defragmented_bytes() >> 10;
  for (const auto& [disk, at_rest] : cluster_.site().ledger.defragmented_at_rest())
    work[kDefragmentation] += at_rest.copied_bytes >> 10;
  work[kCells] = cluster_.site().ledger.cells_reused();
  work[kScrubs] = cluster_.site().ledger.scrub_steps();
  work[kSnapshots] = counts.snapshots.checked;
  work[kGroups] = work[kGroupsAcrossClients] = counts.snapshots.made;
  work[kMerges] = cluster_.site().ledger.inherited_bytes() >> 10;
  work[kClones] = counts.clones.read_whole;
  work[kTiers] = work[kMoves];
  work[kDirectReads] = work[kWriteLocks] = cluster_.site().traffic.direct_reads;
  work[kRotation] = keys_.rotations();
  for (const Feature feature : kAllFeatures) {
    if (!Has(feature)) work[feature] = 0;
  }
}

void OneRun::Describe() {
  std::string& text = report_.details;
  for (const std::string& line : cluster_.site().log.last()) absl::StrAppend(&text, line, "\n");
  absl::StrAppend(&text, "under way:\n");
  for (Workload* load : cluster_.loads()) absl::StrAppend(&text, load->Describe());
  for (const auto& node : cluster_.nodes()) {
    for (const node::ChainHere& here : node->chains()) {
      const chain::ReplicaStatus& s = here.status;
      const bool well = s.role == chain::ReplicaStatus::Role::kServing && s.opened &&
                        s.pending == 0 && s.waiting == 0;
      if (well) continue;
      absl::StrAppend(&text, "  ", node->host(), " chain ", ToString(here.chain), " role ",
                      static_cast<int>(s.role), " epoch ", s.epoch.value(),
                      s.opened ? " open" : " closed", " D ", ToString(s.durable), " W ",
                      ToString(s.committed), " F ", ToString(s.complete_up_to), " pending ",
                      s.pending, " waiting ", s.waiting, s.sync_running ? " syncing" : "", "\n");
    }
  }
}

}  // namespace storpool::sim
