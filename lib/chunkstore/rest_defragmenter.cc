#include "lib/chunkstore/rest_defragmenter.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "lib/base/check.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/chunkstore/fragments.h"

namespace storpool::chunkstore {
namespace {

constexpr size_t kChosenChunksMax = 64;
constexpr uint32_t kStripsPerRange = kRangeBlocks / kStripBlocks;
// No further range is begun after this, so that clients who return do not wait long.
constexpr Duration kStepTime = Duration::Millis(20);
// Surveying a cached chunk takes about as long as copying this much.
constexpr uint64_t kSurveyCostBytes = 32u << 10;
// A crash undoes what was copied since the last checkpoint.
constexpr uint64_t kUnsavedBytesMax = uint64_t{1} << 30;
constexpr uint64_t kUnsavedBytesMaxAtEnd = uint64_t{64} << 20;
constexpr StreamId kCopiesStream = StreamId::kSurvivors1;

constexpr uint64_t BitOfRange(uint32_t range) { return uint64_t{1} << range; }

}  // namespace

void RestDefragmenter::Ask(DefragmentOp* op) {
  SP_CHECK(op_ == nullptr);
  op_ = op;
  core_.Wake();
}

uint64_t RestDefragmenter::left_bytes() const {
  return core_.index.chunks().fragmented_ranges() * kRangeBytes + step_bytes_;
}

uint64_t RestDefragmenter::BackgroundBytesWritten() const {
  uint64_t bytes = 0;
  for (const auto& writer : core_.writers()) bytes += writer->bytes_written();
  return bytes - core_.log().bytes_written();
}

bool RestDefragmenter::MayGoOn() const {
  return core_.ok() && !core_.closing && !core_.is_only_read &&
         core_.reactor.Now() - step_began_ < kStepTime &&
         op_->read_bytes < std::max(op_->copy_bytes_max, kRangeBytes);
}

Task RestDefragmenter::Step() {
  step_began_ = core_.reactor.Now();
  written_before_step_ = BackgroundBytesWritten();
  logged_before_step_ = core_.log().bytes_written();
  op_->read_bytes = op_->copied_bytes = 0;
  while (MayGoOn() && has_work()) {
    if (pass_at_ || chosen_.empty()) {
      SP_RETURN_CO(co_await ContinuePass());
      // What is left may belong to chunks that are being dropped.
      if (!pass_at_ && chosen_.empty()) break;
    } else if (op_->copy_bytes_max > 0 && core_.has_spare_segments()) {
      SP_RETURN_CO(co_await CopyNextRange());
    } else {
      if (op_->copied_bytes > 0 || !wants_survey()) break;
      chosen_.clear();  // While it cannot copy, it keeps the work left current.
    }
  }
  SP_RETURN_CO(co_await survivors_.Drain());
  const bool is_done = core_.index.chunks().fragmented_ranges() == 0;
  if (copied_bytes_ - copied_at_checkpoint_ < (is_done ? kUnsavedBytesMaxAtEnd : kUnsavedBytesMax))
    co_return core_.failure;
  copied_at_checkpoint_ = copied_bytes_;
  co_return co_await checkpointer_.AskAndWait();
}

void RestDefragmenter::EndStep() {
  DefragmentOp* const op = std::exchange(op_, nullptr);
  step_bytes_ = 0;
  op->lacks_space = op->copied_bytes == 0 && left_bytes() > 0 && !core_.has_spare_segments();
  // Clients who write meanwhile cause garbage collection too, and can keep it going for hours.
  const auto copied = static_cast<double>(op->copied_bytes);
  const auto logged = static_cast<double>(core_.log().bytes_written() - logged_before_step_);
  const auto written = static_cast<double>(BackgroundBytesWritten() - written_before_step_);
  const double caused = (written - copied) * copied / std::max(copied + logged, 1.0);
  op->written_bytes = static_cast<uint64_t>(copied + std::max(caused, 0.0));
  core_.Wake();
  if (core_.ok() && !core_.closing) op->OnDone();
}

// Up to the next chunk that needs a survey, or a bounded number of chunks.
Task RestDefragmenter::ContinuePass() {
  constexpr uint32_t kChunksAtOnce = 1024;
  ChunkTable& chunks = core_.index.chunks();
  if (!pass_at_) {
    pass_at_ = ChunkKey();
    chunks.BeginSurveys();
    next_range_ = 0;
    below_layer_ = UINT32_MAX;
  }
  ChunkTable::Rows::Position at = chunks.rows().LowerBound(*pass_at_);
  uint32_t count = 0;
  for (; count < kChunksAtOnce; ++count, at = chunks.rows().Next(at)) {
    const Chunk* chunk = chunks.rows().At(at);
    if (chunk == nullptr || chunk->name.lineage >= kFirstCopyLineage) {
      pass_at_.reset();
      std::ranges::sort(chosen_);
      break;
    }
    const ChunkKey key = chunk->name;
    pass_at_ = key.Next();
    const bool is_thin = chunk->data_blocks + chunk->backlog < core_.fragments.blocks_min;
    if (!chunks.NeedsSurvey(*chunk) || (is_thin && chunk->fragmented_ranges == 0)) {
      Consider(*chunk);
      continue;
    }
    SP_RETURN_CO(co_await Survey(key, chunk->serial));
    if (const Chunk* surveyed = chunks.Find(key)) Consider(*surveyed);
    break;
  }
  co_await core_.Pace(1 + count);
  co_return core_.failure;
}

void RestDefragmenter::Consider(const Chunk& chunk) {
  if (chunk.fragmented_ranges == 0 || core_.index.chunks().Find(chunk.name) == nullptr) return;
  chosen_.push_back({chunk.read_ranges != 0, chunk.fragments, chunk.name, chunk.serial});
  std::ranges::push_heap(chosen_, std::greater());
  if (chosen_.size() <= kChosenChunksMax) return;
  std::ranges::pop_heap(chosen_, std::greater());
  chosen_.pop_back();
}

Task RestDefragmenter::Survey(ChunkKey key, uint64_t serial) {
  ChunkTable& chunks = core_.index.chunks();
  // First, so that writes during the survey count for the next one.
  if (Chunk* chunk = chunks.Change(key, serial)) chunk->small_writes = 0;
  const uint64_t pages = core_.page_reader.pages_read();
  uint32_t ranges = 0, fragments = 0;
  for (uint32_t range = 0; range < kRangesPerChunk; ++range) {
    std::optional<Spread> spread;
    for (uint32_t layer = UINT32_MAX;; ++ranges) {
      SP_RETURN_CO(co_await FindNext(key, serial, range, &layer, &spread));
      if (!spread) break;
      fragments += spread->fragments;
    }
  }
  op_->read_bytes += kSurveyCostBytes + (core_.page_reader.pages_read() - pages) * kPageBytes;
  if (Chunk* chunk = chunks.Change(key, serial)) {
    chunks.SetFragmentedRanges(*chunk, ranges);
    chunk->fragments = static_cast<uint8_t>(fragments / std::max(ranges, 1u));
  }
  co_return core_.failure;
}

Task RestDefragmenter::CopyNextRange() {
  ChunkTable& chunks = core_.index.chunks();
  const Choice choice = chosen_.back();
  std::optional<Spread> spread;
  SP_RETURN_CO(co_await FindNext(choice.key, choice.serial, next_range_, &below_layer_, &spread));
  Chunk* chunk = chunks.Change(choice.key, choice.serial);
  if (spread) {
    chunks.SetFragmentedRanges(*chunk, std::max<uint32_t>(chunk->fragmented_ranges, 1) - 1);
    chunk->read_ranges &= ~BitOfRange(next_range_);
    step_bytes_ += kRangeBytes;
    co_return co_await Copy(*std::move(spread), choice);
  }
  below_layer_ = UINT32_MAX;
  if (chunk != nullptr && ++next_range_ < kRangesPerChunk) co_return core_.failure;
  if (chunk != nullptr) chunks.SetFragmentedRanges(*chunk, 0);
  chosen_.pop_back();
  next_range_ = 0;
  co_return core_.failure;
}

Task RestDefragmenter::FindNext(ChunkKey key, uint64_t serial, uint32_t range, uint32_t* layer,
                                std::optional<Spread>* spread) {
  spread->reset();
  for (Index::Hold hold(core_.cache);;) {
    co_await core_.Yield();  // It is never urgent.
    const Chunk* chunk = core_.index.chunks().Find(key);
    if (!core_.ok() || core_.closing || chunk == nullptr || chunk->serial != serial) break;
    uint32_t next = 0;
    Spread found;
    if (!FindLayer(StripOf(serial, range * kRangeBlocks), *layer, hold, &next) ||
        (next != 0 && !Collect(*chunk, range, next, hold, &found))) {
      SP_RETURN_CO(co_await core_.Await(hold));
      continue;
    }
    hold.Release();
    if (next == 0) break;
    *layer = next;
    const bool is_read = (chunk->read_ranges & BitOfRange(range)) != 0;
    const FragmentLimits& limits = core_.fragments;
    if (found.extents.size() >= limits.blocks_min &&
        found.fragments > (is_read ? limits.read_fragments_max : limits.fragments_max) &&
        !core_.state.lines().IsElsewhere(key.lineage, LayerId(next))) {
      *spread = std::move(found);
      break;
    }
  }
  co_return core_.failure;
}

// The newest layer below `below` whose part of the range's first strip is large enough; 0: none.
bool RestDefragmenter::FindLayer(uint64_t strip, uint32_t below, Index::Hold& hold,
                                 uint32_t* layer) const {
  const KeyRange layers{{strip, below - 1}, PatchKey::Last(strip), 0};
  return core_.index.Walk(layers, hold, [&](const Patch& patch) {
    const uint32_t most = CountOf(patch.mask) + kRangeBlocks - kStripBlocks;
    if (patch.mask != 0 && most >= core_.fragments.blocks_min) *layer = patch.key.layer;
    return *layer == 0;
  });
}

// Blocks that are still on their way to the device stay where they are.
bool RestDefragmenter::Collect(const Chunk& chunk, uint32_t range, uint32_t layer,
                               Index::Hold& hold, Spread* spread) const {
  std::vector<MovedBlock>& blocks = spread->live.blocks;
  const auto add = [&](const Patch& patch) {
    for (const uint32_t i : BlocksOf(patch.mask)) {
      const IndexEntry& entry = patch.entries[i];
      if (entry.is_hole() || core_.log().FindUnderWay(entry.location()) != nullptr) continue;
      spread->extents.push_back(
          {entry.location(), nullptr, 1, static_cast<uint32_t>(blocks.size())});
      blocks.push_back({entry.version().marked_raw(), BlockOf(patch.key, i), entry.crc()});
    }
    return false;
  };
  for (uint32_t strip = 0; strip < kStripsPerRange; ++strip) {
    const PatchKey key{StripOf(chunk.serial, range * kRangeBlocks) + strip, layer};
    if (!core_.index.Walk({key, key}, hold, add)) return false;
  }
  spread->live.pieces.push_back({{chunk.name.lineage.value(), chunk.name.chunk.value(), layer,
                                  static_cast<uint32_t>(blocks.size())}});
  std::ranges::sort(spread->extents, {}, &JoinedReads::Extent::location);
  spread->fragments = CountFragments(spread->extents);
  return true;
}

// It begins in the turn of the lookup, so the segments are pinned before they can be reused. A
// range with damage is left to the scrub that this starts.
Task RestDefragmenter::Copy(Spread spread, const Choice& chunk) {
  const Buffer payload = core_.pool.Allocate(spread.extents.size() * kBlockBytes);
  bool is_read = false;
  JoinedReads reads(core_, [&](const absl::Status&) {
    is_read = true;
    core_.Wake();
  });
  for (JoinedReads::Extent& extent : spread.extents) {
    extent.memory = payload.data() + size_t{extent.tag} * kBlockBytes;
  }
  reads.extents() = std::move(spread.extents);
  reads.StartInBackground();
  while (!is_read) co_await core_.Progress();
  SP_RETURN_CO(core_.failure);
  op_->read_bytes += payload.size();
  bool is_damaged = false;
  for (const JoinedReads::Extent& extent : reads.extents()) {
    if (!extent.is_unreadable && spread.live.IsIntact(spread.live.pieces[0], payload, extent.tag))
      continue;
    is_damaged = true;
    core_.MeetDamage(extent.location);
  }
  core_.damage_found += is_damaged;
  const Chunk* still = core_.index.chunks().Find(chunk.key);
  if (is_damaged || still == nullptr || still->serial != chunk.serial) co_return core_.failure;
  op_->copied_bytes += payload.size();
  copied_bytes_ += payload.size();
  co_return co_await survivors_.Rewrite(kCopiesStream, spread.live, payload);
}

}  // namespace storpool::chunkstore
