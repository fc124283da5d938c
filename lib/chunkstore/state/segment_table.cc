#include "lib/chunkstore/state/segment_table.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "lib/base/check.h"

namespace storpool::chunkstore {
namespace {

uint32_t Distance(uint32_t a, uint32_t b) { return std::max(a, b) - std::min(a, b); }

}  // namespace

SegmentTable::SegmentTable(const Superblock& superblock)
    : live_maps_(superblock.segment_bytes / kBlockBytes),
      cells_(superblock.segment_bytes),
      segment_bytes_(superblock.segment_bytes),
      free_count_(superblock.segments) {
  live_maps_.Reserve(superblock.segments);
  segments_.reserve(superblock.segments);
  indexed_.reserve(superblock.segments);
}

// Touching fresh memory is what takes the time: 15 ms for all of a drive of 16 TB.
bool SegmentTable::MakeSomeRows() {
  constexpr uint32_t kRowsAtOnce = 4096;
  const uint32_t rows = std::min(size() + kRowsAtOnce, free_count_);
  segments_.resize(rows);
  indexed_.resize(rows);
  live_maps_.Resize(rows);
  return rows == free_count_;
}

// With its counter, that of a checkpoint, its place in a list, and the pointer to its live map.
uint64_t SegmentTable::memory_bytes() const {
  return segments_.size() * (sizeof(Segment) + 3 * sizeof(uint32_t) + sizeof(void*)) +
         live_map_bytes() + cells_.memory_bytes();
}

void SegmentTable::Restore(uint32_t segment, StreamId stream, uint64_t sequence) {
  Segment& s = segments_[segment];
  // A segment of cells keeps the header of an earlier use.
  if (s.has_cells && sequence <= s.sequence) return;
  RemoveCells(segment);
  if (s.state == State::kFree) --free_count_;
  s.state = State::kClosed;
  s.stream = stream;
  s.sequence = sequence;
  RaiseSequence(sequence);
}

void SegmentTable::RestoreIndexed(uint32_t segment, uint32_t blocks) {
  indexed_[segment] += blocks;
  indexed_blocks_ += blocks;
}

bool SegmentTable::RestoreCells(CellRow row) {
  if (row.segment >= size()) return false;
  Segment& s = segments_[row.segment];
  if (s.state == State::kFree || s.stream != StreamId::kLog) return false;
  const auto counts = std::span(row.indexed_blocks).first(cells_.segment_cells());
  if (std::accumulate(counts.begin(), counts.end(), 0u) != indexed_[row.segment]) {
    row.flags |= CellRow::kUnknown;
  }
  s.has_cells = true;
  cells_.Restore(row, s.held_blocks);
  return true;
}

// Behind an older checkpoint (design 4.20) the segment may have had further uses.
void SegmentTable::RestoreUseOf(const CellPlace& cell) {
  const uint32_t segment = SegmentOf(cell.location);
  const Segment& s = segments_[segment];
  if (s.state != State::kFree && cell.segment_sequence < s.sequence) return;
  Restore(segment, StreamId::kLog, cell.segment_sequence);
  if (!s.has_cells) SP_CHECK(RestoreCells({segment}));
}

void SegmentTable::RemoveCells(uint32_t segment) {
  if (std::exchange(segments_[segment].has_cells, false)) cells_.Remove(segment);
}

std::vector<uint32_t> SegmentTable::ClearIndexed() {
  SP_CHECK(!restored_);
  cells_.ClearCounts();
  indexed_blocks_ = 0;
  return std::exchange(indexed_, std::vector<uint32_t>(size()));
}

void SegmentTable::RestoreAsFree(uint32_t segment) {
  SP_CHECK(!restored_ && segments_[segment].state == State::kClosed);
  RemoveCells(segment);
  segments_[segment].state = State::kFree;
  ++free_count_;
}

void SegmentTable::RaiseSequence(uint64_t sequence) {
  last_sequence_ = std::max(last_sequence_, sequence);
}

// It gets its live map now, so that the write that opens it allocates nothing.
void SegmentTable::Announce(uint32_t segment) {
  if (std::exchange(segments_[segment].announced, true)) return;
  announced_.push_back(segment);
  live_maps_.Make(segment);
}

void SegmentTable::BeginFreeList(std::span<const uint32_t> announced) {
  for (const uint32_t i : announced) {
    if (segments_[i].state == State::kFree) Announce(i);
  }
  announced_durable_ = announced_.size();
  announced_count_ = announced.size();
  unannounced_.clear();
}

void SegmentTable::ListIfFree(uint32_t segment) {
  const Segment& s = segments_[segment];
  if (s.state == State::kFree && !s.announced) unannounced_.push_back(segment);
}

void SegmentTable::EndRestore() {
  restored_ = true;
  of_index_.clear();
}

void SegmentTable::ListIfUsed(uint32_t segment) {
  const Segment& s = segments_[segment];
  if (s.state == State::kFree) return;
  if (s.stream == StreamId::kIndex) of_index_.push_back(segment);
  if (s.state == State::kClosed && LiveBlocks(segment) == 0) emptied_.push_back(segment);
}

void SegmentTable::Grow(uint32_t segments) {
  for (uint32_t i = size(); i < segments; ++i) unannounced_.push_back(i);
  free_count_ += segments - size();
  segments_.resize(segments);
  indexed_.resize(segments);
  live_maps_.Resize(segments);
}

size_t SegmentTable::FindAnnounced() const {
  const auto is_free = [this](uint32_t i) { return segments_[i].state == State::kFree; };
  return static_cast<size_t>(std::ranges::find_if(announced_, is_free) - announced_.begin());
}

uint32_t SegmentTable::TakeAnnounced(size_t index) {
  const uint32_t segment = announced_[index];
  announced_.erase(announced_.begin() + static_cast<ptrdiff_t>(index));
  if (index < announced_durable_) --announced_durable_;
  segments_[segment].announced = false;
  return segment;
}

std::optional<uint32_t> SegmentTable::Take(StreamId stream) {
  const bool is_log = stream == StreamId::kLog;
  uint32_t segment = 0;
  if (!is_log && !unannounced_.empty()) {
    segment = unannounced_.front();
    unannounced_.pop_front();
  } else {
    const size_t index = FindAnnounced();
    if (index >= (is_log ? announced_durable_ : announced_.size())) return std::nullopt;
    segment = TakeAnnounced(index);
  }
  return Open(segment, stream);
}

bool SegmentTable::AreFarApart(uint32_t a, uint32_t b) const {
  return Distance(a, b) >= size() / 8;
}

// The list is searched from its end, since the other streams take from its front.
std::optional<uint32_t> SegmentTable::TakeFarFrom(uint32_t other) {
  uint32_t best = other;
  const auto is_far = [&](uint32_t i) {
    if (segments_[i].state == State::kFree && Distance(i, other) > Distance(best, other)) best = i;
    return AreFarApart(best, other);
  };
  const bool found = std::any_of(unannounced_.rbegin(), unannounced_.rend(), is_far) ||
                     std::any_of(announced_.rbegin(), announced_.rend(), is_far);
  if (!found && best == other) return std::nullopt;
  if (segments_[best].announced) {
    TakeAnnounced(static_cast<size_t>(std::ranges::find(announced_, best) - announced_.begin()));
  } else {
    unannounced_.erase(std::find(unannounced_.rbegin(), unannounced_.rend(), best).base() - 1);
  }
  return Open(best, StreamId::kIndex);
}

uint32_t SegmentTable::Open(uint32_t segment, StreamId stream) {
  if (audit_ != nullptr) audit_->CheckUnused(OffsetOf(segment), segment_bytes_);
  Segment& s = segments_[segment];
  s.state = State::kOpen;
  s.stream = stream;
  s.sequence = ++last_sequence_;
  s.left_blocks = 0;
  --free_count_;
  if (stream == StreamId::kIndex) {
    of_index_.push_back(segment);
    live_maps_.Drop(segment);
  } else {
    live_maps_.Make(segment);
  }
  return segment;
}

void SegmentTable::Close(uint32_t segment) {
  SP_CHECK(segments_[segment].state == State::kOpen);
  segments_[segment].state = State::kClosed;
  OnLess(segment);
}

std::optional<CellPlace> SegmentTable::TakeCell(uint32_t blocks, bool wants_two,
                                                bool may_open_segment) {
  if (cells_.free_count() == 0) {
    // It need not be announced, since the log names its cells.
    const std::optional<uint32_t> taken =
        may_open_segment ? Take(StreamId::kSurvivors1) : std::nullopt;
    if (!taken) return std::nullopt;
    open_cells_ = *taken;
    segments_[*taken].stream = StreamId::kLog;
    segments_[*taken].has_cells = true;
    live_maps_.Drop(*taken);
    cells_.Add(*taken);
  }
  const auto [segment, cell] = cells_.Take(wants_two);
  const uint64_t location =
      (OffsetOf(segment) + OffsetOfCell(cell) + kCellDescriptorBytes) / kLocationUnitBytes;
  AuditCells(segment, CellTable::Mask{1} << cell);
  AddHeld(location, blocks);
  cells_reused_ += segment != open_cells_;
  if (segment == open_cells_ && cells_[segment].free == 0) CloseCells();
  return CellPlace{location, segments_[segment].sequence};
}

void SegmentTable::AuditCells(uint32_t segment, CellTable::Mask cells) {
  for (uint32_t cell = 0; audit_ != nullptr && cell < cells_.segment_cells(); ++cell) {
    if ((cells >> cell & 1) != 0)
      audit_->CheckUnused(OffsetOf(segment) + OffsetOfCell(cell), kCellBytes);
  }
}

void SegmentTable::CloseCells() {
  if (open_cells_ != kNoSegment) Close(std::exchange(open_cells_, kNoSegment));
}

void SegmentTable::RetireCells(uint32_t segment) {
  if (segments_[segment].has_cells) cells_.Retire(segment);
}

bool SegmentTable::IsOfCell(uint64_t location) const {
  return IsInside(location, kCellBlocks) &&
         OffsetInSegment(location * kLocationUnitBytes) % kCellBytes ==
             OffsetOfCell(0) + kCellDescriptorBytes;
}

bool SegmentTable::IsInside(uint64_t location, uint32_t blocks) const {
  const uint64_t first = location * kLocationUnitBytes;
  if (location >= IndexEntry::kHole || first < kAreaBytes) return false;
  const uint64_t at = first - kAreaBytes;
  const uint64_t segment = at / segment_bytes_;
  return segment < size() && at % segment_bytes_ + uint64_t{blocks} * kBlockBytes <= segment_bytes_;
}

uint32_t SegmentTable::SegmentOf(uint64_t location) const {
  const uint64_t at = location * kLocationUnitBytes - kAreaBytes;
  const uint64_t segment = at / segment_bytes_;
  SP_CHECK(segment < size());
  return static_cast<uint32_t>(segment);
}

// Blocks lie at any sector, but do not overlap: no two begin in the same slot.
uint32_t SegmentTable::SlotOf(uint32_t segment, uint64_t location) const {
  const auto slot = static_cast<uint32_t>((location - LocationOf(segment)) / kUnitsPerBlock);
  return std::min(slot, segment_blocks() - 1);  // for a location from a damaged disk
}

std::optional<bool> SegmentTable::IsIndexed(uint64_t location, uint64_t sequence) const {
  const uint32_t segment = SegmentOf(location);
  if (!live_maps_.Has(segment) || segments_[segment].sequence != sequence) return std::nullopt;
  return live_maps_.IsSet(segment, SlotOf(segment, location));
}

void SegmentTable::CheckLiveMap(uint32_t segment) {
  if (live_maps_.Has(segment) && live_maps_.CountSet(segment) != indexed_[segment]) {
    live_maps_.Drop(segment);
  }
}

void SegmentTable::AddIndexed(uint64_t location) {
  const uint32_t segment = SegmentOf(location);
  live_maps_.Flip(segment, SlotOf(segment, location));
  if (segments_[segment].has_cells) {
    cells_.AddIndexed(segment, OffsetInSegment(location * kLocationUnitBytes));
  }
  ++indexed_[segment];
  ++indexed_blocks_;
  if (audit_ != nullptr) audit_->Refer(location, 1, 1);
}

void SegmentTable::DropIndexed(uint64_t location) {
  const uint32_t segment = SegmentOf(location);
  if (indexed_[segment] == 0) {
    contradicted_ = true;
    return;
  }
  live_maps_.Flip(segment, SlotOf(segment, location));
  if (segments_[segment].has_cells) {
    cells_.DropIndexed(segment, OffsetInSegment(location * kLocationUnitBytes));
  }
  --indexed_[segment];
  --indexed_blocks_;
  if (audit_ != nullptr) audit_->Refer(location, 1, -1);
  OnLess(segment);
}

void SegmentTable::AddHeld(uint64_t location, uint32_t blocks) {
  const uint32_t segment = SegmentOf(location);
  segments_[segment].held_blocks += blocks;
  if (audit_ != nullptr) audit_->Refer(location, blocks, 1);
  if (segments_[segment].has_cells) cells_.SetHeld(segment, segments_[segment].held_blocks);
}

void SegmentTable::DropHeld(uint64_t location, uint32_t blocks) {
  const uint32_t segment = SegmentOf(location);
  SP_CHECK(blocks > 0 && segments_[segment].held_blocks >= blocks);
  segments_[segment].held_blocks -= blocks;
  if (audit_ != nullptr) audit_->Refer(location, blocks, -1);
  if (segments_[segment].has_cells) cells_.SetHeld(segment, segments_[segment].held_blocks);
  OnLess(segment);
}

void SegmentTable::OnLess(uint32_t segment) {
  Segment& s = segments_[segment];
  ++changes_;
  unreadable_blocks_ -= std::exchange(s.unreadable_blocks, 0);
  if (!restored_ || s.state != State::kClosed || LiveBlocks(segment) > 0) return;
  s.emptied_in = checkpoints_begun_;
  emptied_.push_back(segment);
  RetireCells(segment);
}

void SegmentTable::DropReader(uint64_t location) {
  Segment& s = segments_[SegmentOf(location)];
  SP_CHECK(s.readers > 0);
  --s.readers;
  if (audit_ != nullptr) audit_->Read(location, -1);
  ++changes_;
}

// Until this root is durable the one before it may count: so the log takes only what both announce.
std::vector<uint32_t> SegmentTable::BeginCheckpoint(uint32_t count) {
  ++checkpoints_begun_;
  if (audit_ != nullptr) audit_->BeginCheckpoint();
  while (announced_.size() > count) {
    const uint32_t segment = TakeAnnounced(announced_.size() - 1);
    if (segments_[segment].state == State::kFree) unannounced_.push_front(segment);
  }
  for (; announced_.size() < count && !unannounced_.empty(); unannounced_.pop_front()) {
    Announce(unannounced_.front());
  }
  for (auto it = emptied_.begin(); announced_.size() < count && it != emptied_.end(); ++it) {
    Announce(*it);
  }
  announced_count_ = announced_.size();
  return announced_;
}

void SegmentTable::CheckpointDurable() {
  checkpoint_durable_ = checkpoints_begun_;
  announced_durable_ = announced_.size();
  cells_.CheckpointDurable();
  if (audit_ != nullptr) audit_->CheckpointDurable();
}

bool SegmentTable::MayReleaseCells() const {
  return cells_.MayRelease([this](uint32_t segment) { return segments_[segment].readers > 0; });
}

CellTable::Emptied SegmentTable::ReleaseCells() {
  CellTable::Emptied released =
      cells_.Release([this](uint32_t segment) { return segments_[segment].readers > 0; });
  if (segments_[released.segment].sequence != released.sequence ||
      cells_[released.segment].is_retired) {
    released.cells = 0;
  }
  AuditCells(released.segment, released.cells);
  return released;
}

void SegmentTable::FreeCells(const CellTable::Emptied& released) {
  cells_.Free(released.segment, released.cells);
}

std::deque<uint32_t>::const_iterator SegmentTable::FindReleasable() const {
  for (auto it = emptied_.begin(); it != emptied_.end(); ++it) {
    const Segment& s = segments_[*it];
    if (s.emptied_in >= checkpoint_durable_) break;
    if (s.readers == 0) return it;
  }
  return emptied_.end();
}

uint32_t SegmentTable::Release() {
  const auto it = FindReleasable();
  SP_CHECK(it != emptied_.end());
  const uint32_t segment = *it;
  emptied_.erase(it);
  Segment& s = segments_[segment];
  SP_CHECK(s.state == State::kClosed && LiveBlocks(segment) == 0);
  if (audit_ != nullptr) audit_->CheckUnused(OffsetOf(segment), segment_bytes_);
  s.state = State::kReleased;
  RemoveCells(segment);
  if (s.stream == StreamId::kIndex) std::erase(of_index_, segment);
  return segment;
}

void SegmentTable::Free(uint32_t released) {
  Segment& s = segments_[released];
  SP_CHECK(s.state == State::kReleased);
  s.state = State::kFree;
  ++free_count_;
  if (s.announced) return;
  unannounced_.push_back(released);
  live_maps_.Drop(released);
}

std::optional<uint32_t> SegmentTable::SparseIndexSegment() const {
  std::optional<uint32_t> emptiest;
  uint64_t blocks = 0;
  uint64_t live = 0;
  for (const uint32_t i : of_index_) {
    const Segment& s = segments_[i];
    if (s.state != State::kClosed || s.held_blocks == 0) continue;
    blocks += segment_blocks();
    live += std::min(s.held_blocks, segment_blocks());
    if (!emptiest || s.held_blocks < segments_[*emptiest].held_blocks) emptiest = i;
  }
  return 3 * live < 2 * blocks ? emptiest : std::nullopt;
}

// Once may be chance: an entry that was committed after cleaning had passed it.
bool SegmentTable::SetAside(uint32_t segment) {
  Segment& s = segments_[segment];
  const uint32_t left = std::exchange(s.left_blocks, LiveBlocks(segment));
  if (indexed_[segment] == 0 || left != s.left_blocks || s.unreadable_blocks > 0) return false;
  s.unreadable_blocks = indexed_[segment];
  unreadable_blocks_ += s.unreadable_blocks;
  return true;
}

}  // namespace storpool::chunkstore
