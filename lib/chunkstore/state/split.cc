// Splits the chains of a table (design 5.12). A child is a copy of its parent in which the pending
// entries of the other children are empty, so it has the parent's epoch, D and W.
#include <vector>

#include "lib/chunkstore/state/store_state.h"

namespace storpool::chunkstore {

void StoreState::ApplySplit(const SplitRecord& record) {
  const TableId table(record.table);
  const model::TableSplit to{record.first_chains, record.chains};
  model::TableSplit& known = splits_[table];
  if (known.chains >= to.chains) return;
  const uint32_t from = to.ChainsAt(std::exchange(known, to));
  if (record.is_done != 0) return;
  index_.chunks().Split(table, to.chains);
  uncertain_.Split(table, to.chains);
  std::vector<ChainState> parents;
  for (const auto& [id, chain] : chains_) {
    if (id.table() == table && id.index() < from) parents.push_back(chain);
  }
  for (const ChainState& parent : parents) {
    for (const ChainId child : model::ChildrenOf(parent.record.chain, from, to.chains)) {
      MakeChild(parent, child, to.chains);
    }
  }
}

// Each pending entry goes to one child, so the counts of segments and chunks stay right.
void StoreState::MakeChild(const ChainState& parent, ChainId id, uint32_t chains) {
  const auto is_foreign = [&](const ChunkKey& key) {
    return ChainOf(key, id.table(), chains) != id;
  };
  ChainState& child = Ensure(id);
  child.record = parent.record;
  child.record.chain = id;
  std::erase_if(child.record.chunk_bases, [&](const auto& base) { return is_foreign(base.first); });
  child.pending = parent.pending;
  for (PendingEntry& pending : child.pending) {
    Entry& entry = pending.entry;
    if (!is_foreign({entry.place.lineage, entry.place.chunk})) continue;
    entry.kind = EntryKind::kEmpty;
    entry.place.blocks = {};
    entry.checksums = Checksums();
    entry.number = entry.answered_below = 0;
  }
  child.applied = parent.applied;
  CommitReady(child);  // A new child has no record of its W yet.
}

}  // namespace storpool::chunkstore
