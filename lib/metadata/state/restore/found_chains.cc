#include "lib/metadata/state/restore/found_chains.h"

#include <algorithm>
#include <bit>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/splits.h"
#include "lib/metadata/state/cluster/disks.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::metadata {
namespace {

const ChainConfig& NewestOpenedOf(const NamedConfig& config) {
  return config.named().opened() ? config.named() : config.last_opened();
}

void PutFoundChain(Records& r, ChainRecord record, Outcome& out) {
  const uint32_t chain = record.config().named().chain();
  // A disk that has joined the chain again must not be told to drop it.
  for (const ChainMember& m : record.config().named().members()) {
    if (m.role() != CHAIN_ROLE_AWAY) r.formers.Erase({m.disk(), chain});
  }
  record.clear_lives();
  record.clear_without();
  record.set_changed(VersionNow(r));
  r.chains.Put(chain, std::move(record));
  TouchTable(r, chain >> 16, out);
  out.events.chains.insert(chain);
}

// A forced recovery between the two may have omitted them: then their copies are kept aside (5.5h).
void RecordFormerMembers(Records& r, const ChainConfig& older, const ChainConfig& newer) {
  for (const ChainMember& m : older.members()) {
    if (FindMember(newer, m.disk()) != nullptr || !r.disks.contains(m.disk())) continue;
    PutFormer(r, m.disk(), newer.chain());
    if (newer.recovery().epoch() <= older.epoch()) continue;
    FormerRecord kept = *r.formers.Find({m.disk(), newer.chain()});
    kept.set_kept_store(m.store());
    r.formers.Put({m.disk(), newer.chain()}, kept);
  }
}

// For a table that no metadata copy describes.
Table InferTable(uint32_t id, const std::vector<ChainRecord>& chains) {
  Table table;
  table.set_id(id);
  table.set_chains(std::max(kChainsPerTableFirst, std::bit_ceil<uint32_t>(chains.size())));
  for (const ChainRecord& chain : chains) {
    const auto members = static_cast<uint32_t>(chain.config().named().members_size());
    table.set_replication(std::clamp(members, table.replication(), kReplicationMax));
  }
  table.set_place_all(absl::StrCat("recovered-", id));
  table.set_place_head(table.place_all());
  table.set_place_tail(table.place_all());
  return table;
}

void AddMissingGroups(Records& r, const Table& table) {
  for (const std::string& name : {table.place_head(), table.place_all(), table.place_tail()}) {
    if (FindGroup(r, name) != nullptr) continue;
    ClusterRecord cluster = r.cluster;
    PlacementGroup group;
    group.set_id(cluster.next_group());
    group.set_name(name);
    for (const uint32_t disk : DisksOfTable(r, table.id())) group.add_disks(disk);
    cluster.set_next_group(group.id() + 1);
    PutCluster(r, cluster);
    r.groups.Put(group.id(), group);
  }
}

void TakeConfigOfRightSize(Records& r, const NamedConfig& config, Outcome& out) {
  const uint32_t chain = config.named().chain();
  const ChainRecord* known = r.chains.Find(chain);
  const ChainRecord* before = known != nullptr ? known : r.found_chains.Find(chain);
  const ChainConfig& opened = NewestOpenedOf(config);
  if (before != nullptr && opened.epoch() <= NewestOpenedOf(before->config()).epoch()) return;
  ChainRecord record = before == nullptr ? ChainRecord() : *before;
  record.set_epoch_floor(
      std::max({record.epoch_floor(), record.config().named().epoch(), config.named().epoch()}));
  record.clear_config();
  *record.mutable_config()->mutable_named() = opened.epoch() != 0 ? opened : config.named();
  if (opened.epoch() != 0) *record.mutable_config()->mutable_last_opened() = opened;
  if (known == nullptr) return r.found_chains.Put(chain, std::move(record));
  RecordFormerMembers(r, NewestOpenedOf(known->config()), opened);
  PutFoundChain(r, std::move(record), out);
}

TableSplit SplitOfFoundChains(const Records& r, uint32_t table) {
  const auto first = r.found_chains.all().lower_bound(table << 16);
  const bool has_any = first != r.found_chains.all().end() && first->first >> 16 == table;
  return has_any ? first->second.config().named().split() : TableSplit();
}

// A split cannot be undone on a disk, so the largest size that anybody knows counts (5.12).
TableSplit TakeFoundSplit(Records& r, uint32_t id, const TableSplit& found, Outcome& out) {
  const Table* table = r.tables.Find(id);
  TableSplit known = table != nullptr ? SplitOf(*table) : SplitOfFoundChains(r, id);
  if (found.chains() <= known.chains()) return known;
  if (table == nullptr) {
    SplitChainRecords(r.found_chains, id, found);
    return found;
  }
  EnlargeTable(r, id, found);
  for (const uint32_t chain : ChainsOfTable(r, id)) PutFoundChain(r, *r.chains.Find(chain), out);
  return found;
}

}  // namespace

void TakeFoundConfig(Records& r, const NamedConfig& config, Outcome& out) {
  const ChainConfig& named = config.named();
  const TableSplit split = TakeFoundSplit(r, named.chain() >> 16, named.split(), out);
  for (const NamedConfig& one : InheritedConfigs(config, split)) TakeConfigOfRightSize(r, one, out);
}

void TakeFoundTable(Records& r, uint32_t id, Outcome& out) {
  if (r.tables.contains(id)) return;
  const Table* copied = r.found_tables.Find(id);
  const TableSplit split =
      TakeFoundSplit(r, id, copied != nullptr ? SplitOf(*copied) : TableSplit(), out);
  std::vector<ChainRecord> chains;
  auto it = r.found_chains.all().lower_bound(id << 16);
  for (; it != r.found_chains.all().end() && it->first >> 16 == id; ++it) {
    if (it->first != (id << 16) + chains.size()) return;
    chains.push_back(it->second);
  }
  Table table = copied != nullptr ? *copied : InferTable(id, chains);
  if (split.chains() != 0) {
    table.set_first_chains(split.first_chains());
    table.set_chains(split.chains());
  }
  if (chains.empty() || chains.size() != table.chains()) return;
  if (!r.templates.contains(table.template_id())) table.clear_template_id();
  r.tables.Put(id, table);
  for (ChainRecord& chain : chains) {
    for (const ChainMember& m : chain.config().named().members()) {
      if (std::cmp_less(chain.desired_size(), table.replication())) chain.add_desired(m.disk());
    }
    Jump(chain);
    PutFoundChain(r, std::move(chain), out);
  }
  AddMissingGroups(r, table);
}

}  // namespace storpool::metadata
