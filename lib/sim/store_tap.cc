#include "lib/sim/store_tap.h"

#include "lib/base/check.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/control/convert.h"

namespace storpool::sim {

void LedgerStore::SetEvents(chunkstore::StoreEvents* events) {
  events_ = events;
  StoreTap::SetEvents(this);
}

std::map<ChainId, ChainRecord> LedgerStore::TakeChains() {
  std::map<ChainId, ChainRecord> chains = StoreTap::TakeChains();
  ledger_.HasSplits(disk_, splits());
  ledger_.Recovered(disk_, damaged(), chains);
  return chains;
}

uint64_t LedgerStore::AppendEntry(ChainId chain, Entry entry) {
  if (chain == chunkstore::kCopyChain) return StoreTap::AppendEntry(chain, std::move(entry));
  Entry seen = entry;
  const uint64_t position = StoreTap::AppendEntry(chain, std::move(entry));
  ledger_.Appended(disk_, chain, seen, position);
  return position;
}

uint64_t LedgerStore::AppendHeal(ChainId chain, Entry entry) {
  Entry seen = entry;
  const uint64_t position = StoreTap::AppendHeal(chain, std::move(entry));
  ledger_.Appended(disk_, chain, seen, position);
  return position;
}

uint64_t LedgerStore::AppendAdopt(ChainId chain, Epoch epoch, std::string config) {
  NamedConfig message;
  SP_CHECK(message.ParseFromString(config));
  const auto named = control::ToModel(message);
  SP_CHECK(named.ok());
  ledger_.Adopted(chain, *named);
  return StoreTap::AppendAdopt(chain, epoch, std::move(config));
}

uint64_t LedgerStore::AppendVoid(ChainId chain, Version above, Epoch below) {
  const uint64_t position = StoreTap::AppendVoid(chain, above, below);
  ledger_.Voided(disk_, chain, above, below, position);
  return position;
}

uint64_t LedgerStore::AppendDiscardChain(ChainId chain) {
  const uint64_t position = StoreTap::AppendDiscardChain(chain);
  ledger_.Discarded(disk_, chain, position);
  return position;
}

void LedgerStore::Split(TableId table, model::TableSplit to, OnSplit done) {
  StoreTap::Split(table, to, [this, done = std::move(done)](auto chains) mutable {
    ledger_.HasSplits(disk_, splits());
    done(std::move(chains));
  });
}

uint64_t LedgerStore::AppendDropLineage(LineageId lineage) {
  if (lineage >= chunkstore::kFirstCopyLineage) return StoreTap::AppendDropLineage(lineage);
  const auto kept = lines().find(lineage);
  const bool is_gone = gone_.contains(lineage) || (kept != lines().end() && kept->second.dropped);
  if (!is_gone) ledger_.DroppedWithoutRecord(disk_, lineage);
  ledger_.Erased({disk_, lineage});
  ledger_.Dropped(lineage);
  return StoreTap::AppendDropLineage(lineage);
}

uint64_t LedgerStore::AppendLine(const model::Line& line) {
  if (line.dropped) {
    gone_.insert(line.lineage);
    ledger_.Dropped(line.lineage);
    ledger_.Erased({disk_, line.lineage});
  }
  for (const model::RemovedLayer& removed : line.removed) {
    ledger_.Erased({disk_, line.lineage, removed.layer, removed.into != LayerId()});
  }
  return StoreTap::AppendLine(line);
}

void LedgerStore::SetCommitted(ChainId chain, Version committed) {
  ledger_.Committed(disk_, chain, committed);
  StoreTap::SetCommitted(chain, committed);
}

void LedgerStore::Inspect(chunkstore::InspectOp* op) {
  ledger_.Scrubbed();
  StoreTap::Inspect(op);
}

void LedgerStore::Defragment(chunkstore::DefragmentOp* op) {
  defragmenting_ = op;
  copy_bytes_max = op->copy_bytes_max;
  StoreTap::Defragment(this);
}

void LedgerStore::OnDone() {
  ledger_.DefragmentedAtRest(disk_, copied_bytes, written_bytes);
  *defragmenting_ = static_cast<const chunkstore::DefragmentOp&>(*this);
  defragmenting_->OnDone();
}

void LedgerStore::OnDurable(uint64_t position) {
  ledger_.Durable(disk_, position);
  const chunkstore::StoreUsage before = std::exchange(counted_, usage());
  ledger_.Moved(counted_.cleaned_bytes - before.cleaned_bytes,
                counted_.defragmented_bytes - before.defragmented_bytes);
  ledger_.ReusedCells(counted_.cells_reused - before.cells_reused);
  events_->OnDurable(position);
}

node::OpenStore OpenTapped(Ledger& ledger, WrapStore wrap,
                           std::optional<chunkstore::IndexLimits> limits,
                           uint32_t used_segments_max, chunkstore::FragmentLimits fragments,
                           bool cells) {
  return
      [&ledger, limits, used_segments_max, fragments, cells, wrap = std::move(wrap)](
          chunkstore::ChunkStore::Options options, const chunkstore::ClusterUuid& cluster,
          absl::AnyInvocable<void(absl::StatusOr<std::unique_ptr<chunkstore::ChunkStore>>)> done) {
        options.limits = limits;
        options.checks_moves = true;
        options.used_segments_max = used_segments_max;
        options.fragments = fragments;
        options.checks_places = cells;
        if (cells) options.checkpoint_log_bytes = 4u << 20;  // Only a checkpoint frees cells.
        chunkstore::ChunkStore::Open(
            options, cluster,
            [&ledger, wrap, done = std::move(done)](
                absl::StatusOr<std::unique_ptr<chunkstore::ChunkStore>> store) mutable {
              if (!store.ok()) return done(store.status());
              auto tapped = std::make_unique<LedgerStore>(*std::move(store), ledger);
              if (!wrap) return done(std::move(tapped));
              done(wrap(std::move(tapped)));
            });
      };
}

}  // namespace storpool::sim
