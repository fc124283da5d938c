// The counts of a run, for people.
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "lib/sim/run.h"

namespace storpool::sim {

std::string ToString(const SnapshotCounts& s) {
  return absl::StrFormat(
      ", snapshots: asked %d, made %d, refused %d, unknown %d, read %d, again %d, sectors %d, "
      "deleted %d, in resync %d",
      s.asked, s.made, s.refused, s.unknown, s.checked, s.repeated, s.written, s.deleted,
      s.deleted_in_resync);
}

std::string ToString(const CloneCounts& c) {
  return absl::StrFormat(
      ", clones: made %d, promoted %d, moved %d, snapshots %d, reverted %d, frozen %d, deleted "
      "%d, read whole %d, refused %d",
      c.made, c.promoted, c.moved, c.snapshots, c.reverted, c.frozen, c.deleted, c.read_whole,
      c.refused);
}

std::string ToString(const RunCounts& r) {
  std::string text = absl::StrFormat(
      "operations %d, epochs %d, voided %d, resynced %d KiB, lease waits %d, confirmations %d, "
      "repairs %d, media errors %d, longest %d ms, virtual %d s, trace %016x, health checks: old "
      "requests %d, missing copies %d, stalled resyncs %d, unreadable volumes %d",
      r.operations, r.epochs_opened, r.entries_voided, r.resync_bytes >> 10, r.lease_waits,
      r.confirmations, r.repairs, r.media_errors, r.longest_request.millis(),
      r.virtual_time.millis() / 1000, r.trace_hash, r.health.old_requests, r.health.missing_copies,
      r.health.stalled_resyncs, r.health.unreadable_volumes);
  if (r.snapshots.asked != 0) text += ToString(r.snapshots);
  if (r.clones.made != 0) text += ToString(r.clones);
  for (const auto& [what, asked] :
       {std::pair("moves", r.moves.starts), {"cancels", r.moves.cancels}}) {
    if (asked.all == 0) continue;
    absl::StrAppendFormat(&text, ", %s: asked %d, while down %d, while full %d", what, asked.all,
                          asked.while_down, asked.while_full);
  }
  text += ", work:";
  for (const Feature feature : kAllFeatures) {
    if (r.work[feature] != 0) absl::StrAppend(&text, " ", NameOf(feature), " ", r.work[feature]);
  }
  return text;
}

}  // namespace storpool::sim
