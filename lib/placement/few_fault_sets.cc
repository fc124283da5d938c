#include "lib/placement/few_fault_sets.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

namespace storpool::placement {
namespace {

// How many nodes, and how many fault sets, the disks that may stay are in.
std::pair<int, int> Independence(const Spread& spread, const Row& row) {
  const auto stays = [&](size_t i) { return spread.MayStay(row[i], PartAt(i, row.size())); };
  int nodes = 0, fault_sets = 0;
  for (size_t i = 0; i < row.size(); ++i) {
    if (!stays(i)) continue;
    bool new_node = true, new_fault_set = true;
    for (size_t k = 0; k < i; ++k) {
      if (!stays(k)) continue;
      new_node = new_node && spread.Find(row[k])->node != spread.Find(row[i])->node;
      new_fault_set = new_fault_set && spread.Domain(row[k]) != spread.Domain(row[i]);
    }
    nodes += new_node;
    fault_sets += new_fault_set;
  }
  return {nodes, fault_sets};
}

// The best row that differs in one disk: from the fullest disk to the emptiest among equals.
std::optional<Row> WithOneReplaced(const Spread& spread, const Chain& chain, const Row& row) {
  std::optional<Row> best;
  std::tuple best_key(Independence(spread, row), UINT64_MAX, UINT64_MAX);
  for (size_t position = 0; position < row.size(); ++position) {
    Row changed = row;
    for (const Disk* disk : spread.Of(PartAt(position, row.size()))) {
      if (!spread.MayTake(*disk) || std::ranges::count(row, disk->id) != 0 ||
          std::ranges::count(chain.barred, disk->id) != 0)
        continue;
      changed[position] = disk->id;
      const std::tuple key(Independence(spread, changed), ~spread.Fullness(disk->id),
                           spread.Fullness(row[position]));
      if (key <= best_key) continue;
      best_key = key;
      best = changed;
    }
  }
  return best;
}

}  // namespace

bool HasTooFewFaultSets(const Spread& spread, uint32_t replication) {
  std::set<NodeId> nodes;
  std::set<uint32_t> fault_sets;
  for (size_t position = 0; position < replication; ++position) {
    for (const Disk* disk : spread.Of(PartAt(position, replication))) {
      nodes.insert(disk->node);
      fault_sets.insert(spread.Domain(disk->id));
    }
  }
  return fault_sets.size() < replication && nodes.size() >= replication;
}

Row BestWithFewFaultSets(const Spread& spread, const Chain& chain) {
  Row row = chain.wanted;
  while (std::optional<Row> better = WithOneReplaced(spread, chain, row)) row = *std::move(better);
  return row;
}

}  // namespace storpool::placement
