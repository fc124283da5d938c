#include "lib/metadata/state/restore/jumps.h"

#include <algorithm>

#include "lib/base/types.h"

namespace storpool::metadata {

void Jump(ClusterRecord& cluster) {
  if (!cluster.restoring() || cluster.lost_lineages().empty()) {
    cluster.add_lost_lineages()->set_first(cluster.next_lineage());
  }
  cluster.set_next_lineage(cluster.next_lineage() + kIdJump);
  cluster.mutable_lost_lineages()->rbegin()->set_end(cluster.next_lineage());
  cluster.set_layers_above(cluster.layers_above() + kLayerJump);
  cluster.set_next_volume(cluster.next_volume() + kIdJump);
  cluster.set_next_fence(cluster.next_fence() + kIdJump);
  cluster.set_last_operation(cluster.last_operation() + kIdJump);
  cluster.set_next_table(cluster.next_table() + kTableJump);
  cluster.set_next_template(cluster.next_template() + kTableJump);
  cluster.set_version_base(cluster.version_base() + kIdJump);
  cluster.clear_rescans();
  cluster.clear_copies_checked();
  if (cluster.min_generation() != 0) {
    cluster.set_min_generation(cluster.min_generation() + kGenerationJump);
  }
}

void Jump(ChainRecord& chain) {
  const uint32_t now = std::max(chain.epoch_floor(), chain.config().named().epoch());
  chain.set_epoch_floor(std::min(now + kEpochJump, kEpochMax - 1));
  chain.clear_unwritten_since();  // later sessions are unknown
  chain.clear_lives();            // so that it is named again, above what its members have adopted
}

void Jump(Volume& volume) {
  volume.set_next_generation(volume.next_generation() + kGenerationJump);
  if (volume.has_trash()) volume.mutable_trash()->set_held(true);
}

void Jump(Line& line) {
  line.set_version(line.version() + kLineVersionJump);
  line.set_since(line.version());  // what was given out since the backup is not in our history
  line.clear_filled();
}

// A later revert may have freed what it had copied.
void Jump(FillRecord& fill) {
  fill.set_client(0);
  fill.set_next(0);
  fill.set_done(false);
  fill.set_layer(0);
}

// Every session after a restore is a new one, under its fence.
void Jump(ClientRecord& client) { client.set_process(0); }

void Jump(AttachmentRecord& record) { record.mutable_attachment()->set_granted(false); }

}  // namespace storpool::metadata
