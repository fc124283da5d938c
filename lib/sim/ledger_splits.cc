// The ledger's view of splits (design 5.12): children inherit the history of their parent. It keeps
// their versions, and forgets what the entries were, since most are empty in each child.
#include <vector>

#include "lib/sim/ledger.h"

namespace storpool::sim {

void Ledger::HasSplits(DiskId disk, const std::map<TableId, model::TableSplit>& splits) {
  for (const auto& [table, to] : splits) {
    if (model::TableSplit& newest = splits_[table]; newest.chains < to.chains) {
      SplitChains(table, to.ChainsAt(newest), to.chains);
      newest = to;
    }
    const uint32_t from = to.ChainsAt(splits_of_[disk][table]);
    if (from < to.chains) SplitMembers(disk, table, from, to.chains);
  }
  splits_of_[disk] = splits;
}

void Ledger::SplitChains(TableId table, uint32_t from, uint32_t to) {
  for (uint32_t index = 0; index < from; ++index) {
    const ChainId id(table, static_cast<uint16_t>(index));
    Chain& parent = chains_[id];
    for (auto& [version, held] : parent.commits) held.identity = 0;
    parent.newest_layer.clear();
    for (const ChainId child : model::ChildrenOf(id, from, to)) chains_[child] = parent;
  }
}

void Ledger::SplitMembers(DiskId disk, TableId table, uint32_t from, uint32_t to) {
  for (uint32_t index = 0; index < from; ++index) {
    const ChainId id(table, static_cast<uint16_t>(index));
    const auto found = members_.find({disk, id});
    if (found == members_.end()) continue;
    Member& parent = found->second;
    for (auto& [version, held] : parent.held) {
      held = {.position = held.position, .lineage = {}, .layer = {}, .kind = EntryKind::kEmpty};
    }
    for (const ChainId child : model::ChildrenOf(id, from, to)) MemberOf(disk, child) = parent;
  }
}

// A head that has not split yet may order a request after the ledger has split its chain.
std::optional<Version> Ledger::VersionOf(const wire::WriteAnswer& answer) {
  const model::TableSplit split = splits_[answer.chain.table()];
  ChainId id = answer.chain;
  for (uint32_t size = split.chains / 2;; size /= 2) {
    const auto& requests = chains_[id].requests;
    const auto request = requests.find({answer.session, answer.number});
    if (request != requests.end()) return request->second;
    if (size == 0 || size < split.first_chains) return std::nullopt;
    id = ChainId(id.table(), static_cast<uint16_t>(id.index() % size));
  }
}

}  // namespace storpool::sim
