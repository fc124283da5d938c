#include "lib/offline/catalog.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/control/convert.h"
#include "lib/placement/locate.h"

namespace storpool::offline {
namespace {

// Of epoch 0, without members, if it knows none.
model::ChainConfig LastOpenedOf(const ChainRecord& record) {
  NamedConfig message;
  if (!message.ParseFromString(record.config)) return {};
  const absl::StatusOr<model::NamedConfig> config = control::ToModel(message);
  if (!config.ok()) return {};
  return config->named.opened ? config->named : config->last_opened;
}

std::map<TableId, model::TableSplit> NewestSplits(const std::vector<OfflineDisk*>& disks) {
  std::map<TableId, model::TableSplit> newest;
  for (OfflineDisk* disk : disks) {
    for (const auto& [table, split] : disk->store().splits()) {
      if (split.chains > newest[table].chains) newest[table] = split;
    }
  }
  return newest;
}

}  // namespace

absl::StatusOr<Catalog> Catalog::Of(const std::vector<OfflineDisk*>& disks) {
  Catalog catalog;
  std::map<ChainId, Holders> holders;
  std::map<TableId, model::TableSplit> splits = NewestSplits(disks);
  for (OfflineDisk* disk : disks) {
    if (!std::ranges::equal(disk->superblock().cluster, disks.front()->superblock().cluster)) {
      return absl::InvalidArgumentError(
          absl::StrCat(disks.front()->name(), " and ", disk->name(),
                       " belong to different clusters: specify the disks of one cluster"));
    }
    for (const auto& [lineage, line] : disk->store().lines()) {
      model::Line& newest = catalog.lines_[lineage];
      if (newest.version < line.version) newest = line;
    }
    // A disk that has missed a split holds the children in their parent.
    std::map<TableId, model::TableSplit> own = disk->store().splits();
    for (const auto& [chain, record] : disk->chains()) {
      const model::TableSplit to = splits[chain.table()];
      if (to.chains == 0) holders[chain].emplace_back(disk, &record);
      for (const ChainId child :
           model::ChildrenOf(chain, to.ChainsAt(own[chain.table()]), to.chains)) {
        holders[child].emplace_back(disk, &record);
      }
    }
  }
  for (OfflineDisk* disk : disks) {
    for (auto next = disk->store().NextChunk({}); next;) {
      const LineageId lineage = next->first.lineage;
      if (!catalog.lines_.contains(lineage)) catalog.without_line_.insert(lineage);
      if (lineage.value() == UINT64_MAX) break;
      next = disk->store().NextChunk({LineageId(lineage.value() + 1), ChunkIndex()});
    }
  }
  std::erase_if(catalog.lines_, [](const auto& one) { return one.second.dropped; });
  for (auto& [chain, some] : holders) catalog.AddChain(chain, std::move(some));
  for (const auto& [table, split] : splits) {
    if (split.chains != 0) catalog.table_sizes_[table] = split.chains;
  }
  return catalog;
}

// Among copies that are current the one that has adopted more is better: what a level-out has
// voided may still be pending on the other (5.5c). Whatever else is pending may or may not have
// been acknowledged, and either is right for a write that was not.
void Catalog::AddChain(ChainId chain, Holders holders) {
  model::ChainConfig opened;
  for (const auto& [disk, record] : holders) {
    const model::ChainConfig known = LastOpenedOf(*record);
    if (known.epoch > opened.epoch) opened = known;
  }
  const auto rank = [&](const Holders::value_type& holder) {
    const OfflineDisk* disk = holder.first;
    const ChainRecord& record = *holder.second;
    const model::Member* member = opened.Find(disk->id());
    const bool has_served = member != nullptr && member->role == model::Role::kServing &&
                            member->store.value() == disk->superblock().store &&
                            record.epoch >= opened.epoch;
    // Nothing is written in an epoch before its members have kept that it has opened.
    const Version newest =
        record.pending.empty() ? record.committed : record.pending.back().version;
    const bool is_unused = opened.epoch == Epoch() && newest == Version();
    return std::tuple(!record.damaged && (has_served || is_unused), record.epoch, newest);
  };
  std::ranges::stable_sort(holders, std::greater(), rank);
  const auto current =
      std::ranges::count_if(holders, [&](const auto& holder) { return std::get<0>(rank(holder)); });
  std::vector<OfflineDisk*> disks;
  disks.reserve(holders.size());
  for (const auto& [disk, record] : holders) disks.push_back(disk);
  chains_[chain] = {std::move(disks), static_cast<size_t>(current), opened.recovery.lost_below};
  // No disk is told a table's first size. One that is guessed too small would show by missing
  // chains, unless these disks had all of its lower half and none of the upper.
  uint32_t& size = table_sizes_.try_emplace(chain.table(), kChainsPerTableFirst).first->second;
  size = std::max(size, std::bit_ceil(chain.index() + 1u));
}

const Catalog::Copies* Catalog::CopiesOf(const model::Line& line, ChunkIndex chunk) const {
  const auto size = table_sizes_.find(line.table);
  if (size == table_sizes_.end()) return nullptr;
  const auto copies =
      chains_.find(ChainId(line.table, placement::Locate(line.lineage, chunk, size->second)));
  return copies == chains_.end() ? nullptr : &copies->second;
}

}  // namespace storpool::offline
