#include "lib/chunkstore/segment_walk.h"

#include <utility>

#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

// Enough for the descriptor of a large write.
constexpr uint32_t kPeekBytes = 16u << 10;
// Dead blocks between live ones are read along up to here.
constexpr uint64_t kGapBytes = 64u << 10;

// Of those that are in the batch.
MovedBlock PayloadBlockOf(const Record& record, uint32_t i) {
  if (record.kind == RecordKind::kMoved) return record.moved_blocks[i];
  i = record.BlockInBatch(i);
  return {record.entry.version, record.entry.first_block + i, record.checksums[i]};
}

}  // namespace

bool LiveBlocks::IsIntact(const LivePiece& piece, const Buffer& payload, uint32_t i) const {
  if (payload.empty()) return false;
  const MovedBlock& b = blocks[piece.first + i];
  const uint32_t seed =
      ChecksumSeed(LineageId(piece.record.lineage), ChunkIndex(piece.record.chunk), b.block,
                   Version::FromRaw(b.version));
  return (Crc32c(payload.data() + size_t{i} * kBlockBytes, kBlockBytes) ^ seed) == b.crc;
}

SegmentWalk::SegmentWalk(StoreCore& core, uint32_t segment, Evidence evidence)
    : core_(core),
      segment_(segment),
      sequence_(core.segments[segment].sequence),
      evidence_(evidence),
      has_cells_(core.segments[segment].has_cells),
      at_(core.segments.OffsetOf(segment) + core.superblock.sector_bytes),
      reader_(core, segment) {
  if (evidence == Evidence::kLiveMap) core.segments.CheckLiveMap(segment);
}

Task SegmentWalk::Next(uint32_t blocks_max, bool* found) {
  return has_cells_ ? NextCell(blocks_max, found) : NextBatch(blocks_max, found);
}

Task SegmentWalk::NextCell(uint32_t blocks_max, bool* found) {
  for (*found = false; !*found && next_cell_ < core_.segments.cells().segment_cells();) {
    SP_RETURN_CO(co_await LookAtCell(next_cell_++, blocks_max, found));
  }
  co_return absl::OkStatus();
}

Task SegmentWalk::LookAtCell(uint32_t cell, uint32_t blocks_max, bool* found) {
  const CellTable& cells = core_.segments.cells();
  const uint64_t begin = at_ = core_.segments.OffsetOf(segment_) + OffsetOfCell(cell);
  live_ = {};
  *found = false;
  if (cells[segment_].indexed_blocks[cell] > 0 || cells[segment_].held_blocks > 0 ||
      !cells[segment_].is_counted) {
    reader_.Forget();
    SP_RETURN_CO(co_await NextBatch(blocks_max, found));
  }
  const CellTable::Row& row = cells[segment_];
  hiding_cells_[cell] = row.is_counted ? live_.blocks.size() < row.indexed_blocks[cell] : !*found;
  at_ = begin + kCellBytes;
  co_return absl::OkStatus();
}

uint32_t SegmentWalk::CellAt(uint64_t at) const {
  return static_cast<uint32_t>(at - core_.segments.OffsetOf(segment_) - OffsetOfCell(0)) /
         kCellBytes;
}

bool SegmentWalk::MayHide(uint64_t at) const {
  if (at >= core_.segments.OffsetOf(segment_ + 1)) return false;
  if (!has_cells_) return at >= at_;
  return at >= core_.segments.OffsetOf(segment_) + OffsetOfCell(0) && hiding_cells_[CellAt(at)];
}

Task SegmentWalk::LookAgainAt(uint64_t at) {
  bool found = false;
  SP_RETURN_CO(co_await LookAtCell(CellAt(at), kCellBlocks, &found));
  live_ = {};
  co_return absl::OkStatus();
}

Task SegmentWalk::NextBatch(uint32_t blocks_max, bool* found) {
  SP_RETURN_CO(co_await LoadBatch(found));
  if (!*found) {
    reader_.Forget();
    co_return absl::OkStatus();
  }
  if (header_.payload_blocks > 0) is_among_large_ = has_cells_ || HasLargeWrite();
  for (Index::Hold hold(core_.cache); !FindLive(blocks_max, hold);) {
    SP_RETURN_CO(co_await core_.Await(hold));
  }
  descriptor_ = Buffer();
  at_ = payload_at_ + uint64_t{header_.payload_blocks} * kBlockBytes;
  co_return absl::OkStatus();
}

bool SegmentWalk::HasLargeWrite() const {
  RecordReader reader(descriptor_.span(), header_);
  for (Record record; reader.Next(&record);) {
    if (record.payload_blocks * kBlockBytes >= window_bytes_ / 2) return true;
  }
  return false;
}

void SegmentWalk::ReadAhead() {
  if (!is_among_large_) reader_.ReadAhead(window_bytes_);
}

// Among large writes the window ends with the pieces, or with the descriptor that follows them.
Task SegmentWalk::Read(size_t first, std::vector<Buffer>* payloads) {
  const std::vector<LivePiece>& pieces = live_.pieces;
  const uint64_t at = pieces[first].at;
  uint64_t end = pieces[first].end();
  for (size_t i = first + 1; i < pieces.size(); ++i) {
    if (pieces[i].at - end > kGapBytes || pieces[i].end() - at > window_bytes_) break;
    end = pieces[i].end();
  }
  if (at_ - end <= kGapBytes) end = at_ + kPeekBytes;
  payloads->assign(1, Buffer());
  SP_RETURN_CO(co_await reader_.Get(at, pieces[first].end() - at,
                                    is_among_large_ ? end - at : window_bytes_, payloads->data()));
  for (size_t i = first + 1; i < pieces.size(); ++i) {
    Buffer payload = reader_.Find(pieces[i].at, pieces[i].end() - pieces[i].at);
    if (payload.empty()) break;
    payloads->push_back(std::move(payload));
  }
  co_return absl::OkStatus();
}

// Reads the descriptor at at_. Not valid: the end of what was written to this segment, or damage.
Task SegmentWalk::LoadBatch(bool* valid) {
  *valid = false;
  const uint32_t sector = core_.superblock.sector_bytes;
  const uint64_t begin = core_.segments.OffsetOf(segment_);
  const uint32_t window_bytes = has_cells_        ? kCellBytes
                                : is_among_large_ ? kPeekBytes
                                                  : window_bytes_;
  const uint32_t magic = has_cells_ ? BatchHeader::kCellMagic : BatchHeader::kMagic;
  BatchHeader& h = header_;
  SP_RETURN_CO(co_await reader_.Get(at_, sector, window_bytes, &descriptor_));
  if (descriptor_.empty() || !LooksLikeBatch(descriptor_.span(), &h, magic))
    co_return absl::OkStatus();
  payload_at_ = at_ + RoundUp(h.descriptor_bytes, sector);
  SP_RETURN_CO(co_await reader_.Get(at_, payload_at_ - at_, window_bytes, &descriptor_));
  *valid = !descriptor_.empty() && ParseBatchHeader(descriptor_.span(), &h, magic).ok() &&
           h.offset_bytes == at_ - begin && h.segment_sequence == sequence_ &&
           payload_at_ + uint64_t{h.payload_blocks} * kBlockBytes <=
               begin + core_.segments.segment_bytes();
  co_return absl::OkStatus();
}

// The blocks of the batch to which the index refers, as pieces of at most blocks_max. Behind a
// missing page it goes on, so that all are fetched together.
bool SegmentWalk::FindLive(uint32_t blocks_max, Index::Hold& hold) {
  live_.pieces.clear();
  live_.blocks.clear();
  RecordReader reader(descriptor_.span(), header_);
  Record record;
  uint64_t at = payload_at_;
  bool complete = true;
  while (reader.Next(&record)) {
    const bool moved = record.kind == RecordKind::kMoved;
    const EntryRecord& e = record.entry;
    const MovedRecord named = moved ? record.moved : MovedRecord{e.lineage, e.chunk, e.layer};
    const auto block_of = [&](uint32_t i) { return PayloadBlockOf(record, i).block; };
    const uint32_t count = moved || record.kind == RecordKind::kEntry ? record.payload_blocks : 0;
    const bool needs_no_lookup =
        count > 0 && IsIndexed(at).has_value() && core_.state.KeepsKeys(named);
    for (uint32_t i = 0; needs_no_lookup && i < count; ++i) {
      const uint64_t place = at + uint64_t{i} * kBlockBytes;
      if (IsIndexed(place) == true) AddLive(named, PayloadBlockOf(record, i), place, blocks_max);
    }
    for (uint32_t i = 0; !needs_no_lookup && i < count;) {
      BlockRange blocks{block_of(i), 1};
      while (i + blocks.count < count && block_of(i + blocks.count) == blocks.end() &&
             blocks.end() % kStripBlocks != 0) {
        ++blocks.count;
      }
      const uint64_t from = at + uint64_t{i} * kBlockBytes;
      complete = FindLiveIn(named, blocks, from, blocks_max, hold) && complete;
      i += blocks.count;
    }
    at += uint64_t{record.payload_blocks} * kBlockBytes;
  }
  return complete;
}

// `blocks` lie in one strip, and side by side on the device from `at` on. Where their layer has
// been removed they may stand in any newer one.
bool SegmentWalk::FindLiveIn(MovedRecord named, BlockRange blocks, uint64_t at, uint32_t blocks_max,
                             Index::Hold& hold) {
  const LineageId lineage(named.lineage);
  const Chunk* chunk = core_.index.chunks().Find({lineage, ChunkIndex(named.chunk)});
  if (chunk == nullptr) return true;
  const PatchKey key{StripOf(chunk->serial, blocks.first), named.layer};
  const bool elsewhere = core_.state.lines().IsElsewhere(lineage, LayerId(named.layer));
  const uint32_t first = blocks.first % kStripBlocks;
  BlockMask wanted = 0;
  for (uint32_t i = 0; i < blocks.count; ++i) {
    if (IsIndexed(at + uint64_t{i} * kBlockBytes).value_or(true)) wanted |= MaskOf(first + i);
  }
  if (wanted == 0) return true;
  ++lookups_;
  BlockMask found = 0;
  const auto match = [&](const Patch& patch) {
    for (const uint32_t i : BlocksOf(patch.mask & wanted)) {
      const IndexEntry& entry = patch.entries[i];
      if (entry.location() * kLocationUnitBytes != at + uint64_t{i - first} * kBlockBytes) continue;
      found |= MaskOf(i);
      patch_.entries[i] = entry;
      layers_[i] = patch.key.layer;
    }
    return found != wanted;
  };
  // Settled, so that what the backlog has replaced does not stay behind in the victim.
  if (!core_.index.Settle(key, hold) ||
      !core_.index.Walk({elsewhere ? PatchKey::First(key.strip) : key, key, wanted}, hold, match)) {
    return false;
  }
  for (const uint32_t i : BlocksOf(found)) {
    named.layer = layers_[i];
    const IndexEntry& entry = patch_.entries[i];
    AddLive(named, {entry.version().marked_raw(), blocks.first + i - first, entry.crc()},
            at + uint64_t{i - first} * kBlockBytes, blocks_max);
  }
  return true;
}

// Blocks in the backlog have no bit, and only a lookup settles them.
std::optional<bool> SegmentWalk::IsIndexed(uint64_t at) const {
  if (evidence_ == Evidence::kIndex || core_.segments[segment_].held_blocks > 0)
    return std::nullopt;
  return core_.segments.IsIndexed(at / kLocationUnitBytes, sequence_);
}

void SegmentWalk::AddLive(MovedRecord named, const MovedBlock& block, uint64_t at,
                          uint32_t blocks_max) {
  named.block_count = 0;
  const LivePiece* last = live_.pieces.empty() ? nullptr : &live_.pieces.back();
  if (last == nullptr || last->end() != at || last->record.block_count >= blocks_max ||
      last->record.lineage != named.lineage || last->record.chunk != named.chunk ||
      last->record.layer != named.layer) {
    live_.pieces.push_back({named, live_.blocks.size(), at});
  }
  ++live_.pieces.back().record.block_count;
  live_.blocks.push_back(block);
}

}  // namespace storpool::chunkstore
