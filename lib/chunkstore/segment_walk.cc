#include "lib/chunkstore/segment_walk.h"

#include <algorithm>

#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

// Before large batches a look at the descriptor is enough; small ones are read many at a time.
constexpr uint32_t kPeekBytes = 16u << 10;
constexpr uint32_t kLargeBatchBytes = 64u << 10;
// Dead blocks between live ones are read along up to here.
constexpr uint64_t kGapBytes = 64u << 10;

}  // namespace

bool LiveBlocks::IsIntact(const LivePiece& piece, const Buffer& payload, uint32_t i) const {
  if (payload.empty()) return false;
  const MovedBlock& b = blocks[piece.first + i];
  const uint32_t seed =
      ChecksumSeed(LineageId(piece.record.lineage), ChunkIndex(piece.record.chunk), b.block,
                   Version::FromRaw(b.version));
  return (Crc32c(payload.data() + size_t{i} * kBlockBytes, kBlockBytes) ^ seed) == b.crc;
}

SegmentWalk::SegmentWalk(StoreCore& core, uint32_t segment)
    : core_(core),
      segment_(segment),
      at_(core.segments.OffsetOf(segment) + core.superblock.sector_bytes),
      window_bytes_(kPeekBytes) {}

Task SegmentWalk::Next(uint32_t blocks_max, bool* found) {
  uint64_t end = 0;
  for (bool has_it = false; !has_it;) {
    SP_RETURN_CO(co_await LoadBatch(found));
    if (!*found) {
      window_ = Buffer();  // Who asks again sees what has been written since.
      co_return absl::OkStatus();
    }
    end = payload_at_ + uint64_t{header_.payload_blocks} * kBlockBytes;
    const bool large = end - at_ >= kLargeBatchBytes;
    window_bytes_ = large ? kPeekBytes : read_bytes_max_;
    has_it = large || end <= window_at_ + window_.size() || window_at_ == at_;
    if (!has_it) window_ = Buffer();  // It is read whole, with its followers.
  }
  for (Index::Hold hold(core_.cache); !FindLive(blocks_max, hold);) {
    SP_RETURN_CO(co_await core_.Await(hold));
  }
  at_ = end;
  co_return absl::OkStatus();
}

// From the window if it holds them.
Task SegmentWalk::Read(size_t first, std::vector<Buffer>* payloads) {
  const std::vector<LivePiece>& pieces = live_.pieces;
  const uint64_t at = pieces[first].at;
  size_t end = first + 1;
  while (end < pieces.size() && pieces[end].at - pieces[end - 1].end() <= kGapBytes &&
         pieces[end].end() - at <= read_bytes_max_) {
    ++end;
  }
  payloads->clear();
  const uint64_t bytes = pieces[end - 1].end() - at;
  Buffer memory;
  if (at + bytes <= window_at_ + window_.size()) {
    memory = window_.Slice(at - window_at_, bytes);
  } else {
    memory = core_.pool.Allocate(bytes);
    const absl::Status read = co_await ReadDevice(core_.device, at, memory.span());
    if (!read.ok()) {
      payloads->emplace_back();
      co_return absl::IsDataLoss(read) ? absl::OkStatus() : read;
    }
  }
  for (size_t i = first; i < end; ++i) {
    payloads->push_back(memory.Slice(pieces[i].at - at, pieces[i].end() - pieces[i].at));
  }
  co_return absl::OkStatus();
}

// Reads so that the descriptor at at_ is in the window. Not valid: the end of what was
// written to this segment, or damage.
Task SegmentWalk::LoadBatch(bool* valid) {
  *valid = false;
  const uint32_t sector = core_.superblock.sector_bytes;
  const uint64_t begin = core_.segments.OffsetOf(segment_);
  const uint64_t limit = begin + core_.segments.segment_bytes();
  BatchHeader& h = header_;
  for (uint64_t wanted = sector;;) {
    const uint64_t loaded = window_.empty() ? 0 : window_at_ + window_.size();
    if (at_ + wanted > loaded) {
      const uint64_t bytes =
          std::min<uint64_t>(std::max<uint64_t>(window_bytes_, wanted), limit - at_);
      if (bytes < wanted) co_return absl::OkStatus();
      window_ = core_.pool.Allocate(bytes);
      window_at_ = at_;
      const absl::Status read = co_await ReadDevice(core_.device, at_, window_.span());
      if (absl::IsDataLoss(read)) co_return absl::OkStatus();
      SP_RETURN_CO(read);
    }
    const std::span<const uint8_t> there = window_.span().subspan(at_ - window_at_);
    if (!LooksLikeBatch(there, &h)) co_return absl::OkStatus();
    const uint64_t padded = RoundUp(h.descriptor_bytes, sector);
    if (padded > there.size() && padded > wanted) {
      wanted = padded;
      continue;
    }
    payload_at_ = at_ + padded;
    *valid = ParseBatchHeader(there, &h).ok() && h.offset_bytes == at_ - begin &&
             h.segment_sequence == core_.segments[segment_].sequence &&
             payload_at_ + uint64_t{h.payload_blocks} * kBlockBytes <= limit;
    co_return absl::OkStatus();
  }
}

// The blocks of the batch to which the index refers, as pieces of at most blocks_max. Behind a
// missing page it goes on, so that all are fetched together.
bool SegmentWalk::FindLive(uint32_t blocks_max, Index::Hold& hold) {
  live_.pieces.clear();
  live_.blocks.clear();
  RecordReader reader(window_.span().subspan(at_ - window_at_), header_);
  Record record;
  uint64_t at = payload_at_;
  bool complete = true;
  while (reader.Next(&record)) {
    const bool moved = record.kind == RecordKind::kMoved;
    const EntryRecord& e = record.entry;
    const MovedRecord named = moved ? record.moved : MovedRecord{e.lineage, e.chunk, e.layer};
    const auto block_of = [&](uint32_t i) {
      return moved ? record.moved_blocks[i].block : e.first_block + i;
    };
    const uint32_t count = moved || record.kind == RecordKind::kEntry ? record.payload_blocks : 0;
    for (uint32_t i = 0; i < count;) {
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
  const BlockMask wanted = MaskOf(blocks, key.strip_of_chunk());
  const uint32_t first = blocks.first % kStripBlocks;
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
    const uint64_t place = at + uint64_t{i - first} * kBlockBytes;
    named.layer = layers_[i];
    named.block_count = 0;
    const LivePiece* last = live_.pieces.empty() ? nullptr : &live_.pieces.back();
    if (last == nullptr || last->end() != place || last->record.block_count >= blocks_max ||
        last->record.lineage != named.lineage || last->record.chunk != named.chunk ||
        last->record.layer != named.layer) {
      live_.pieces.push_back({named, live_.blocks.size(), place});
    }
    ++live_.pieces.back().record.block_count;
    const IndexEntry& entry = patch_.entries[i];
    live_.blocks.push_back({entry.version().raw(), blocks.first + i - first, entry.crc()});
  }
  return true;
}

}  // namespace storpool::chunkstore
