// What recovery does only for a salvage (design 4.20): it starts from an older checkpoint where the
// newest one is lost, and reads on past gaps in the log. Space that an older checkpoint refers to
// may have been reused, so the moves of garbage collection are replayed with the log.
#include <algorithm>

#include "lib/chunkstore/recovery.h"

namespace storpool::chunkstore {

// In the order in which they were sealed, without their descriptors.
Task Recovery::ScanStream(StreamId stream, uint64_t least_sequence,
                          std::vector<Accepted>* batches) {
  const auto is_wanted = [=](const auto& h) {
    return h.stream == static_cast<uint8_t>(stream) && h.segment_sequence >= least_sequence;
  };
  std::vector<Accepted> found;
  for (auto& [segment, header] : headers_) {
    // Of a segment whose start is damaged only its place in the checkpoint or the root is known.
    const bool may_be_used = std::ranges::count(announced_, segment) > 0 ||
                             segment == log_start_.segment ||
                             segment == core_.superblock.root.index_segment;
    if (header.segment_sequence == 0 ? !may_be_used : !is_wanted(header)) continue;
    SP_RETURN_CO(co_await ScanSegment(core_, window_, segment, &found));
    for (const Accepted& batch : found) {
      if (!is_wanted(batch.header)) break;
      batches->push_back({batch.header, segment, {}});
      header.magic = SegmentHeader::kMagic;
      header.stream = batch.header.stream;
      header.segment_sequence = batch.header.segment_sequence;
      core_.segments.RaiseSequence(header.segment_sequence);
    }
  }
  std::ranges::sort(*batches, {}, &Accepted::order);
  co_return absl::OkStatus();
}

// Contents are complete if a table or other contents continue their hash chain: after a crash the
// stream goes on behind the last root instead. If there are none, the store starts empty.
Task Recovery::FindOlderContents() {
  using Name = std::pair<uint64_t, uint32_t>;
  const auto name_of = [](const Accepted& b) { return Name(b.header.number, b.header.crc); };
  const auto name_before = [](const Accepted& b) {
    return Name(b.header.number - 1, b.header.before_crc);
  };
  core_.repairs.replaced_checkpoint = true;
  SP_RETURN_CO(co_await LoadAllHeaders());
  std::vector<Accepted> batches;
  SP_RETURN_CO(co_await ScanStream(StreamId::kIndex, 0, &batches));
  const BatchName before_lost = ContentsOf(core_.superblock.root).before.last;
  std::set<Name> ends;
  ends.emplace(before_lost.number, before_lost.crc);
  std::map<Name, std::deque<Accepted>> begun;  // by their last batch so far
  for (const Accepted& batch : batches) {
    bool begins = false;
    const auto look = [&](const Record& record, uint64_t) {
      begins = begins || record.kind == RecordKind::kAnnounced;
      return absl::OkStatus();
    };
    const bool is_table = batch.header.payload_blocks > 0;
    if (!is_table) SP_RETURN_CO(co_await Visit(batch, look));
    if (is_table || begins) ends.insert(name_before(batch));
    if (is_table || (!begins && !begun.contains(name_before(batch)))) continue;
    std::deque<Accepted>& contents = begun[name_of(batch)];
    if (!begins) contents = std::move(begun.extract(name_before(batch)).mapped());
    contents.push_back(batch);
  }
  checkpoint_order_ = {};
  for (auto& [last, contents] : begun) {
    if (!ends.contains(last) || contents.front().order() < checkpoint_order_) continue;
    checkpoint_order_ = contents.front().order();
    index_.batches = std::move(contents);
  }
  co_return absl::OkStatus();
}

// The segment to which the stream was writing at the older checkpoint, or an earlier one.
uint32_t Recovery::NewestInCheckpoint(StreamId stream) const {
  uint32_t newest = kNoSegment;
  for (const auto& [segment, h] : headers_) {
    if (h.magic != 0 && h.stream == static_cast<uint8_t>(stream) &&
        h.segment_sequence == core_.segments[segment].sequence &&
        h.segment_sequence > HeaderOf(newest).segment_sequence &&
        std::ranges::count(announced_, segment) == 0) {
      newest = segment;
    }
  }
  return newest;
}

// Only its root knew the exact position, so replay begins at the start of that segment.
void Recovery::RewindLog() {
  const uint32_t segment = NewestInCheckpoint(StreamId::kLog);
  const Header& h = HeaderOf(segment);
  log_start_ = {h.before, h.segment_sequence, segment, core_.superblock.sector_bytes};
}

// Most records may be applied twice. But an old chunk base would end a newer uncertain range, and
// an old pending entry would be committed at once, though it may have been voided.
bool Recovery::IsInOlderCheckpoint(const Record& record) const {
  if (!core_.repairs.replaced_checkpoint) return false;
  if (record.kind == RecordKind::kChunkBase) {
    const ChunkBaseRecord& b = record.chunk_base;
    return core_.state.uncertain().Find({LineageId(b.lineage), ChunkIndex(b.chunk)}) != nullptr;
  }
  if (record.kind != RecordKind::kEntry ||
      record.entry.arrival != static_cast<uint8_t>(Arrival::kPending)) {
    return false;
  }
  const ChainState* chain = core_.state.FindChain(ChainId::FromRaw(record.entry.chain));
  return chain != nullptr && Version::FromRaw(record.entry.version) <= chain->applied;
}

// All chains stay damaged, since nothing says what the missing batches wrote.
Task Recovery::SalvageLog() {
  if (core_.repairs.replaced_checkpoint && checkpoint_order_ == BatchOrder()) {
    co_return absl::DataLossError(
        "no checkpoint is intact, and the log is not complete: no block can be proven current");
  }
  std::vector<Accepted> batches;
  SP_RETURN_CO(co_await ScanStream(StreamId::kLog, log_.at.segment_sequence, &batches));
  for (const Accepted& batch : batches) {
    if (batch.header.number <= log_.at.last.number) continue;
    // A later incarnation went on before the torn end of an earlier one.
    while (!log_.batches.empty() && log_.batches.back().header.number >= batch.header.number) {
      log_.batches.pop_back();
    }
    log_.batches.push_back(batch);
  }
  TruncateTo(&log_, log_.batches.size());
  co_return co_await VerifyTail(&log_);
}

Task Recovery::AddSurvivors() {
  const BatchOrder start = log_.batches.empty()
                               ? checkpoint_order_
                               : std::min(checkpoint_order_, log_.batches.front().order());
  std::vector<Accepted> batches;
  for (const StreamId stream : {StreamId::kSurvivors1, StreamId::kSurvivors2}) {
    const uint64_t sequence = HeaderOf(NewestInCheckpoint(stream)).segment_sequence;
    SP_RETURN_CO(co_await ScanStream(stream, sequence, &batches));
  }
  for (const Accepted& batch : batches) {
    if (batch.order() >= start) log_.batches.push_back(batch);
  }
  std::ranges::sort(log_.batches, {}, &Accepted::order);
  co_return absl::OkStatus();
}

// No mark proves a batch of survivors durable, so each block is verified.
Task Recovery::ApplySurvivors(const Accepted& batch) {
  std::vector<ScannedBlock> blocks;
  const auto collect = [&](const Record& record, uint64_t location) {
    if (record.kind == RecordKind::kMoved) AddBlocks(record, location, &blocks);
    return absl::OkStatus();
  };
  SP_RETURN_CO(co_await Visit(batch, collect));
  ChunkTable& chunks = core_.index.chunks();
  for (const ScannedBlock& moved : blocks) {
    bool is_intact = false;
    SP_RETURN_CO(co_await CheckBlock(core_, moved.chunk, moved.block, moved.entry, &is_intact));
    const BlockRange range{moved.block, 1};
    const StoreLines::Target target = core_.state.lines().TargetOf(moved.chunk, moved.layer, range);
    const Chunk* chunk = chunks.Find(moved.chunk);
    if (!is_intact || chunk == nullptr || target.count == 0) continue;
    const uint32_t crc = moved.entry.crc();
    core_.index.PutData(*chunks.Change(moved.chunk, chunk->serial), target.layer, range,
                        moved.entry.version(), moved.entry.location(), {&crc, 1});
  }
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
