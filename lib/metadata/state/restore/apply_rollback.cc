// Restore mode without a backup: after a rollback of metadata, or on request (design 6.15).
#include <algorithm>
#include <utility>

#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// Bounds what one peer's report can cost: generations and epochs last for 256 jumps.
constexpr uint64_t kJumpsAtOnceMax = 16;

template <class Key, class Record>
void JumpAll(Collection<Key, Record>& collection) {
  for (const auto& [key, known] : collection.all()) {
    Record record = known;
    Jump(record);
    collection.Put(key, std::move(record));
  }
}

}  // namespace

absl::Status Apply(Records& r, const BeginRestore& c, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  cluster.set_restored_version(cluster.restoring() ? RestoredVersion(r) : c.own_version());
  // Once only: reported lines are compared across exactly one jump.
  if (!cluster.restoring()) JumpAll(r.lines);
  // The lost history may have had restores of its own, with the same jumps.
  const uint64_t own = JumpsBefore(VersionNow(r));
  const uint64_t last = std::clamp(JumpsBefore(c.seen_version()), own, own + kJumpsAtOnceMax);
  for (uint64_t jump = own; jump <= last; ++jump) {
    Jump(cluster);
    cluster.set_restoring(!r.nodes.all().empty());
    JumpAll(r.chains);
    JumpAll(r.volumes);
  }
  JumpAll(r.fills);
  JumpAll(r.merges);
  JumpAll(r.clients);
  JumpAll(r.attachments);
  for (const auto& [id, operation] : r.operations.TakeAll()) {
    out.events.operations_over.push_back(id);
  }
  cluster.clear_restore_waits_for();
  for (const auto& [id, node] : r.nodes.all()) cluster.add_restore_waits_for(node.id());
  cluster.set_rescans(!r.cluster.restoring() && !c.has_rollback() && cluster.restoring() &&
                      ClusterLevel(r) >= model::kWholeCopyLevel);
  if (c.has_rollback()) *cluster.mutable_rollback() = c.rollback();
  PutCluster(r, cluster);
  ResetHistory(r);  // Watchers have seen changes that are undone: they list again.
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const RollbackConfirmRequest&, Outcome& out) {
  if (!r.cluster.has_rollback() && !r.cluster.expiry_held() && !r.cluster.security_unverified()) {
    return absl::OkStatus();
  }
  ClusterRecord cluster = r.cluster;
  cluster.clear_rollback();
  cluster.clear_expiry_held();
  cluster.clear_security_unverified();
  PutCluster(r, cluster);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
