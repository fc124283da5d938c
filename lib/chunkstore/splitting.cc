// Logs the split of a chain table (design 5.12); state/split.cc applies it.
#include <utility>

#include "lib/chunkstore/chunk_store_impl.h"

namespace storpool::chunkstore {

Task ChunkStoreImpl::RunSplit(TableId table, model::TableSplit to, OnSplit done) {
  // Older programs must refuse the disk before it has a record that they do not know.
  UpgradeFormat();
  while (!core_.closing && !core_.may_split) SP_RETURN_CO(co_await checkpointer_.AskAndWait());
  if (!core_.ok() || core_.closing) co_return core_.failure;

  // The note comes first: after a crash in between, a child must not pass for intact.
  const uint32_t from = to.ChainsAt(splits()[table]);
  const size_t damaged_before = damaged_chains_.size();
  for (const ChainId chain : std::set<ChainId>(damaged_chains_)) {
    if (chain.table() != table) continue;
    for (const ChainId child : model::ChildrenOf(chain, from, to.chains)) {
      damaged_chains_.insert(child);
    }
  }
  if (damaged_chains_.size() > damaged_before) AppendDamage();

  Batch& batch = OpenLog(sizeof(SplitRecord), 0);
  batch.writer.AddFixed(RecordKind::kSplit,
                        SplitRecord{table.value(), 0, static_cast<uint16_t>(to.first_chains),
                                    static_cast<uint16_t>(to.chains)});
  Appended(batch);
  while (core_.ok() && splits()[table] != to) co_await core_.Progress();
  SP_RETURN_CO(co_await core_.AwaitSealedLog());
  if (core_.closing) co_return absl::OkStatus();

  std::map<ChainId, ChainRecord> chains = core_.state.CopyChains();
  std::erase_if(chains, [table](const auto& chain) { return chain.first.table() != table; });
  for (auto& [id, chain] : chains) chain.damaged = damaged_chains_.contains(id);
  done(std::move(chains));
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
