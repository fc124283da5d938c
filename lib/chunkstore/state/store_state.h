// What the records of a disk add up to: index, chains, notes. No I/O.
//
// Always holds: Apply is the only thing that changes committed content, and it is the same function
// when a batch is sealed and when it is replayed, so memory is what recovery would build. A pending
// entry of an unsealed batch is here already (with a location in memory), so that heads can read
// it; nothing else of an unsealed batch is.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "lib/base/buffer.h"
#include "lib/base/chain_record.h"
#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/state/index.h"
#include "lib/chunkstore/state/pending_set.h"
#include "lib/chunkstore/state/segment_table.h"
#include "lib/chunkstore/state/store_lines.h"
#include "lib/chunkstore/state/uncertain_ranges.h"
#include "lib/model/chain_config.h"

namespace storpool::chunkstore {

struct ChainState {
  ChainRecord record;  // its `pending` stays empty; `committed` is what was asked for
  PendingSet pending;
  Version applied;            // all pending up to here have moved: what a W record may say (5.3d)
  Version written;            // the W of the newest sealed record
  bool listed_dirty = false;  // in StoreState::dirty()
  // A W is durable when the batch of the log that holds its record is. One at a time is waited for.
  Version marked;
  uint64_t marked_in = 0;
  Version proven;  // until then
};

EntryRecord ToRecord(ChainId chain, const Entry& entry);
ChunkKey KeyOf(const EntryRecord& e);

class StoreState {
 public:
  StoreState(SegmentTable& segments, Index& index, BufferPool& pool)
      : segments_(segments), pool_(pool), index_(index) {}

  const std::map<ChainId, ChainState>& chains() const { return chains_; }
  ChainState* FindChain(ChainId chain);
  const std::map<std::string, std::string>& notes() const { return notes_; }
  const std::map<TableId, model::TableSplit>& splits() const { return splits_; }
  UncertainRanges& uncertain() { return uncertain_; }
  const UncertainRanges& uncertain() const { return uncertain_; }
  StoreLines& lines() { return lines_; }
  const StoreLines& lines() const { return lines_; }
  // Whether entries of layers that the lineage's line has removed are pending.
  bool HasPendingOfRemoved(LineageId lineage) const;

  // Whether an indexed block that was written under this name has its entry under the same name.
  // That of a dropped chunk or a removed layer stays indexed under another.
  bool KeepsKeys(const MovedRecord& name) const {
    return !index_.chunks().has_dropped() &&
           !lines_.IsElsewhere(LineageId(name.lineage), LayerId(name.layer));
  }

  // Applies a record whose payload, if it has some, lies at `location`. `replay`: nothing was
  // there before; else `memory_location` is what AddUnsealed was told for it.
  void Apply(const Record& record, uint64_t location, uint64_t memory_location, bool replay);

  // A pending entry that was appended and not sealed.
  void AddUnsealed(ChainId chain, Entry entry, uint64_t memory_location);
  // The blocks of a committed one: they count as stored, too.
  void CountUnsealed(uint32_t blocks) { unsealed_blocks_ += blocks; }
  // Removes pending entries in (above, (below, 0)); when sealed again only those on the device.
  void DropPending(ChainState& chain, Version above, Epoch below, bool only_sealed);
  void SetCommitted(ChainId chain, Version committed);
  // The chain is about to be discarded: its W needs no record any more.
  void ForgetCommitted(ChainId chain);
  // Chains whose W is ahead of its newest record. The log's seal takes them off.
  std::vector<ChainState*>& dirty() { return dirty_; }

  uint64_t stored_bytes() const {
    return (segments_.indexed_blocks() + index_.backlog_blocks() + pending_blocks_ +
            unsealed_blocks_) *
           kBlockBytes;
  }
  uint64_t trims_under_way() const { return pending_holes_ + index_.backlog_holes(); }
  std::map<ChainId, ChainRecord> CopyChains() const;

 private:
  ChainState& Ensure(ChainId chain);
  void ApplyEntry(const Record& record, uint64_t location, uint64_t memory_location, bool replay);
  void ApplyPending(const Record& record, uint64_t location, uint64_t memory_location, bool replay);
  void ApplySession(const Record& record);
  void ApplyNote(const Record& record);
  void Release(const PendingEntry& pending);
  void ErasePending(ChainState& chain, PendingSet::Iterator first, PendingSet::Iterator last);
  void CommitReady(ChainState& chain);
  void CommitOne(ChainState& chain, const PendingEntry& pending);
  void PutData(Chunk& chunk, LayerId layer, BlockRange range, Version version,
               const PayloadPlace& payload, std::span<const uint32_t> crcs);
  void DiscardChain(ChainId chain);
  void DropLineage(LineageId lineage);
  // split.cc
  void ApplySplit(const SplitRecord& record);
  void MakeChild(const ChainState& parent, ChainId id, uint32_t chains);

  SegmentTable& segments_;
  BufferPool& pool_;
  Index& index_;
  std::map<ChainId, ChainState> chains_;             // stable addresses
  absl::flat_hash_map<ChainId, ChainState*> by_id_;  // the same, for each write
  std::map<std::string, std::string> notes_;
  std::map<TableId, model::TableSplit> splits_;
  StoreLines lines_;
  UncertainRanges uncertain_{index_.chunks()};
  std::string partial_note_;
  std::vector<ChainState*> dirty_;
  std::vector<uint32_t> seeded_;
  uint64_t pending_blocks_ = 0;  // on the device
  uint64_t unsealed_blocks_ = 0;
  uint64_t pending_holes_ = 0;
};

}  // namespace storpool::chunkstore
