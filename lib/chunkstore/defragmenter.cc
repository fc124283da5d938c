#include "lib/chunkstore/defragmenter.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <utility>
#include <vector>

#include "lib/base/crc32c.h"
#include "lib/chunkstore/fragments.h"

namespace storpool::chunkstore {
namespace {

// Extents within this distance cost one seek together.
constexpr uint64_t kSeekUnits = (1u << 20) / kLocationUnitBytes;
// A range that was written to one place may still span two segments.
constexpr uint32_t kSeeksMax = 4;
// One slow read of few places proves nothing.
constexpr int64_t kSeeksMeasuredMin = 16;
constexpr uint32_t kLargeReadBlocks = 32;
constexpr uint64_t kQueuedBytesMax = 2u << 20;
constexpr StreamId kDefragmentedStream = StreamId::kSurvivors1;

struct LayerSpread {
  uint32_t seeks = 0;
  uint64_t last_seek_end = 0;
  std::vector<uint32_t> indexes;  // in the read's results
};

}  // namespace

bool Defragmenter::MayWrite() const {
  return core_.ok() && !core_.is_only_read && !core_.closing && !core_.load.is_heavy() &&
         core_.has_spare_segments();
}

// A mark stays until its range is copied. So a range that is divided between layers, which no copy
// can help, is surveyed only once.
void Defragmenter::MarkRanges(const ReadOp& op, std::span<const JoinedReads::Extent> extents) {
  const uint32_t fragments_max =
      core_.fragments.read_fragments_max * std::min(op.blocks.count, kRangeBlocks) / kRangeBlocks;
  if (op.blocks.count < kLargeReadBlocks || CountFragments(extents) <= fragments_max) return;
  const uint64_t ranges = MaskBelow((op.blocks.end() - 1) / kRangeBlocks + 1) &
                          ~MaskBelow(op.blocks.first / kRangeBlocks);
  ChunkTable& chunks = core_.index.chunks();
  const Chunk* known = chunks.Find(op.chunk);
  if (known == nullptr || (ranges & ~known->read_ranges) == 0) return;
  Chunk& chunk = *chunks.Change(op.chunk, known->serial);
  chunk.read_ranges |= ranges;
  chunks.AskForSurvey(chunk);
}

// Reads that overlap share their time.
bool Defragmenter::HasSeeked(std::span<const JoinedReads::Extent> extents, Instant began) {
  seeks_ -= seeks_ / 8;
  uint64_t seek_end = 0;
  for (const JoinedReads::Extent& extent : extents) {
    if (extent.location < seek_end) continue;
    ++seeks_;
    seek_end = extent.location + kSeekUnits;
  }
  const Instant now = core_.reactor.Now();
  seek_time_ = seek_time_ * 7 / 8 + (now - std::max(began, std::exchange(last_read_ended_, now)));
  return seek_time_ >= core_.fragments.seek_min * std::max(seeks_, kSeeksMeasuredMin);
}

void Defragmenter::OnRead(const ReadOp& op, std::span<const JoinedReads::Extent> extents,
                          Instant began) {
  MarkRanges(op, extents);
  if (extents.size() <= kSeeksMax || !core_.device.info().rotational) return;
  if (!HasSeeked(extents, began)) return;
  if (queued_bytes_ >= kQueuedBytesMax || !MayWrite()) return;
  std::map<LayerId, LayerSpread> layers;
  for (const JoinedReads::Extent& extent : extents) {
    for (uint32_t i = extent.tag; i < extent.tag + extent.blocks; ++i) {
      if (op.results[i].state != BlockResult::State::kData) continue;
      LayerSpread& spread = layers[op.results[i].layer];
      spread.indexes.push_back(i);
      if (extent.location < spread.last_seek_end) continue;
      ++spread.seeks;
      spread.last_seek_end = extent.location + kSeekUnits;
    }
  }
  for (auto& [layer, spread] : layers) {
    if (spread.seeks <= kSeeksMax) continue;
    std::ranges::sort(spread.indexes);
    Enqueue(op, layer, spread.indexes);
  }
}

void Defragmenter::Enqueue(const ReadOp& op, LayerId layer, std::span<const uint32_t> indexes) {
  const auto [lineage, chunk] = op.chunk;
  Copy& copy = queue_.emplace_back();
  copy.live.pieces.push_back(
      {{lineage.value(), chunk.value(), layer.value(), static_cast<uint32_t>(indexes.size())}});
  copy.payload = core_.pool.Allocate(indexes.size() * kBlockBytes);
  for (const uint32_t i : indexes) {
    const BlockResult& result = op.results[i];
    const uint32_t block = op.blocks.first + i;
    std::memcpy(copy.payload.data() + copy.live.blocks.size() * kBlockBytes,
                op.target + size_t{i} * kBlockBytes, kBlockBytes);
    copy.live.blocks.push_back(
        {result.version.marked_raw(), block,
         result.checksum ^ ChecksumSeed(lineage, chunk, block, result.version)});
  }
  queued_bytes_ += copy.payload.size();
  core_.Wake();
}

Task Defragmenter::Write() {
  is_writing_ = true;
  while (!queue_.empty() && MayWrite()) {
    const Copy copy = std::move(queue_.front());
    queue_.pop_front();
    queued_bytes_ -= copy.payload.size();
    written_bytes_ += copy.payload.size();
    SP_RETURN_CO(co_await survivors_.Rewrite(kDefragmentedStream, copy.live, copy.payload));
    if (queue_.empty()) SP_RETURN_CO(co_await survivors_.Drain());
  }
  SP_RETURN_CO(co_await survivors_.Drain());
  Clear();
  is_writing_ = false;
  core_.Wake();
  co_return absl::OkStatus();
}

void Defragmenter::Clear() {
  queue_.clear();
  queued_bytes_ = 0;
}

}  // namespace storpool::chunkstore
