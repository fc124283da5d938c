#include "lib/metadata/state/chains/splits.h"

#include <utility>

#include "lib/metadata/state/chains/chain_names.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/model/chain_config.h"

namespace storpool::metadata {

TableSplit SplitOf(const Table& table) {
  TableSplit split;
  if (table.first_chains() == 0) return split;
  split.set_first_chains(table.first_chains());
  split.set_chains(table.chains());
  return split;
}

std::vector<NamedConfig> InheritedConfigs(const NamedConfig& config, const TableSplit& to) {
  const uint32_t from = std::max(config.named().split().chains(), to.first_chains());
  if (from >= to.chains()) return {config};
  std::vector<NamedConfig> configs;
  const ChainId parent = ChainId::FromRaw(config.named().chain());
  for (const ChainId child : model::ChildrenOf(parent, from, to.chains())) {
    const auto inherit = [&](ChainConfig& one) {
      one.set_chain(child.raw());
      *one.mutable_split() = to;
      one.set_inherited(true);
    };
    NamedConfig& inherited = configs.emplace_back(config);
    inherit(*inherited.mutable_named());
    if (inherited.has_last_opened()) inherit(*inherited.mutable_last_opened());
  }
  return configs;
}

void SplitChainRecords(Collection<uint64_t, ChainRecord>& chains, uint32_t table,
                       const TableSplit& to) {
  std::vector<ChainRecord> parents;
  auto it = chains.all().lower_bound(table << 16);
  for (; it != chains.all().end() && it->first >> 16 == table; ++it) parents.push_back(it->second);
  for (const ChainRecord& parent : parents) {
    for (NamedConfig& config : InheritedConfigs(parent.config(), to)) {
      ChainRecord child = parent;
      const uint32_t id = config.named().chain();
      *child.mutable_config() = std::move(config);
      chains.Put(id, std::move(child));
    }
  }
}

void EnlargeTable(Records& r, uint32_t id, const TableSplit& to) {
  Table table = *r.tables.Find(id);
  std::vector<FormerRecord> formers;
  for (const auto& [key, former] : r.formers.all()) {
    if (former.chain() >> 16 == id) formers.push_back(former);
  }
  for (FormerRecord& former : formers) {
    const ChainId parent = ChainId::FromRaw(former.chain());
    for (const ChainId child : model::ChildrenOf(parent, table.chains(), to.chains())) {
      former.set_chain(child.raw());
      r.formers.Put({former.disk(), child.raw()}, former);
    }
  }
  SplitChainRecords(r.chains, id, to);
  table.set_first_chains(to.first_chains());
  table.set_chains(to.chains());
  r.tables.Put(id, table);
}

void Apply(Records& r, const SplitTable& c, Outcome& out) {
  const Table* table = r.tables.Find(c.table());
  if (table == nullptr || r.cluster.restoring() || !AllOpen(r, c.table())) return;
  TableSplit to;
  to.set_first_chains(table->first_chains() != 0 ? table->first_chains() : table->chains());
  to.set_chains(c.chains());
  if (c.chains() <= table->chains() ||
      !model::TableSplit{to.first_chains(), to.chains()}.IsValid()) {
    return;
  }
  EnlargeTable(r, c.table(), to);
  for (const uint32_t chain : ChainsOfTable(r, c.table())) NameAgain(r, *r.chains.Find(chain), out);
  for (const auto& [key, former] : r.formers.all()) {
    if (former.chain() >> 16 == c.table()) out.events.disks_with_drops.insert(former.disk());
  }
  BumpGeneration(r, out);
}

}  // namespace storpool::metadata
