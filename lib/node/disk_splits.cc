// A disk's part in the split of a chain table (design 5.12). To each child it looks like a restart:
// the parent's replica ends, and the children are loaded from the store.
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {

model::TableSplit DiskHost::SplitOf(TableId table) const {
  const auto it = splits_.find(table);
  return it == splits_.end() ? model::TableSplit() : it->second;
}

bool DiskHost::IsAtSizeOf(const model::ChainConfig& config) const {
  const TableId table = config.chain.table();
  if (splitting_.contains(table)) return false;
  if (config.split == SplitOf(table)) return true;
  const auto first = chains_.lower_bound(ChainId(table, 0));
  const bool has_chains = first != chains_.end() && first->first.table() == table;
  return !has_chains && config.Find(id()) == nullptr;
}

void DiskHost::GrowToSizeOf(const model::ChainConfig& config, absl::AnyInvocable<void()> then) {
  const TableId table = config.chain.table();
  if (!splitting_.contains(table)) {
    if (config.split.chains <= SplitOf(table).chains) return;
    Split(table, config.split);
  }
  splitting_[table].push_back(std::move(then));
}

void DiskHost::Split(TableId table, model::TableSplit to) {
  const uint32_t from = to.ChainsAt(std::exchange(splits_[table], to));
  splitting_.try_emplace(table);
  context_.chains.Remove(*this, table);
  auto it = chains_.lower_bound(ChainId(table, 0));
  for (; it != chains_.end() && it->first.table() == table; it = chains_.erase(it)) {
    by_id_.erase(it->first);
    retired_.push_back(std::move(it->second));
    retired_.back()->Retire();
  }
  store_->Split(table, to, [this, table, from](const std::map<ChainId, ChainRecord>& chains) {
    OnSplit(table, from, chains);
  });
}

void DiskHost::OnSplit(TableId table, uint32_t from, const std::map<ChainId, ChainRecord>& chains) {
  if (!chains.empty()) {
    services_.Log(env::LogLevel::kInfo,
                  absl::StrCat("disk ", id().value(), " has split table ", table.value(), " into ",
                               SplitOf(table).chains, " chains"));
  }
  for (const auto& [chain, record] : chains) {
    ChainHost& host = Load(record);
    const ChainId parent(table, static_cast<uint16_t>(chain.index() % from));
    if (parent != chain) host.InheritOriginals(parent);
    context_.chains.Introduce(host);
  }
  auto waiting = splitting_.extract(table);
  for (auto& then : waiting.mapped()) then();
}

}  // namespace storpool::node
