#include "lib/chunkstore/state/cell_table.h"

#include <algorithm>
#include <bit>
#include <span>
#include <utility>

#include "lib/base/check.h"

namespace storpool::chunkstore {
namespace {

constexpr CellTable::Mask BitOfCell(uint32_t cell) { return CellTable::Mask{1} << cell; }
constexpr CellTable::Mask AllCells(uint32_t count) { return ~CellTable::Mask{0} >> (64 - count); }

}  // namespace

uint64_t CellTable::memory_bytes() const {
  return page_count_ * sizeof(Page) + pages_.size() * sizeof(pages_[0]) +
         emptied_.size() * sizeof(Emptied) + with_free_.size() * sizeof(uint32_t);
}

CellTable::Row& CellTable::Change(uint32_t segment) {
  const uint32_t number = segment / kPageRows;
  if (number >= pages_.size()) pages_.resize(number + 1);
  std::shared_ptr<Page>& page = pages_[number];
  if (page == nullptr) {
    page = std::make_shared<Page>();
    ++page_count_;
  } else if (page.use_count() > 1) {
    page = std::make_shared<Page>(*page);
  }
  return (*page)[segment % kPageRows];
}

uint32_t CellTable::CountEmpty(uint32_t segment) const {
  const Row& row = (*this)[segment];
  if (row.is_retired || !row.is_counted) return 0;
  return static_cast<uint32_t>(
      std::ranges::count(std::span(row.indexed_blocks).first(segment_cells_), 0));
}

void CellTable::Add(uint32_t segment) {
  Change(segment) = {.has_cells = true};
  Free(segment, AllCells(segment_cells_));
}

void CellTable::Restore(const CellRow& stored, uint32_t held_blocks) {
  SetHeld(stored.segment, held_blocks);
  Change(stored.segment) = {.indexed_blocks = stored.indexed_blocks,
                            .used = AllCells(segment_cells_),
                            .held_blocks = held_blocks,
                            .has_cells = true,
                            .is_counted = (stored.flags & CellRow::kUnknown) == 0};
  emptied_count_ += std::ranges::count(std::span(stored.indexed_blocks).first(segment_cells_), 0);
}

void CellTable::ClearCounts() {
  for (std::shared_ptr<Page>& page : pages_) {
    if (page == nullptr) continue;
    page = std::make_shared<Page>(*page);  // A snapshot keeps the counts.
    for (Row& row : *page) {
      row.indexed_blocks = {};
      row.is_counted = true;
    }
  }
}

void CellTable::Retire(uint32_t segment) {
  Row& row = Change(segment);
  row.is_retired = true;
  free_count_ -= std::popcount(std::exchange(row.free, 0));
}

void CellTable::Remove(uint32_t segment) {
  Retire(segment);
  SetHeld(segment, 0);
  Change(segment).has_cells = false;
}

// A repair may leave entries from an earlier use of the segment, which lie anywhere.
uint8_t* CellTable::CountAt(Row& row, uint32_t offset_bytes) const {
  const uint32_t first = (offset_bytes - OffsetOfCell(0)) / kCellBytes;
  const uint32_t last = (offset_bytes + kBlockBytes - 1 - OffsetOfCell(0)) / kCellBytes;
  return first == last && first < segment_cells_ ? &row.indexed_blocks[first] : nullptr;
}

void CellTable::AddIndexed(uint32_t segment, uint32_t offset_bytes) {
  Row& row = Change(segment);
  uint8_t* count = CountAt(row, offset_bytes);
  if (count == nullptr || ++*count == 0) row.is_counted = false;
}

void CellTable::DropIndexed(uint32_t segment, uint32_t offset_bytes) {
  Row& row = Change(segment);
  uint8_t* count = CountAt(row, offset_bytes);
  if (count == nullptr || *count == 0) {
    row.is_counted = false;
  } else if (--*count == 0 && !row.is_retired) {
    ++emptied_count_;
  }
}

void CellTable::SetHeld(uint32_t segment, uint32_t blocks) {
  if (std::exchange(Change(segment).held_blocks, blocks) > 0) --held_segments_;
  if (blocks > 0) ++held_segments_;
}

// Cells that were written together tend to die together, so pairs stay pairs.
CellTable::Cell CellTable::Take(bool wants_two) {
  SP_CHECK(free_count_ > 0);
  while ((*this)[with_free_.front()].free == 0) with_free_.pop_front();
  Cell cell{with_free_.front()};
  Row& row = Change(cell.segment);
  const Mask pairs = row.free & row.free >> 1;
  const Mask singles = row.free & ~pairs & ~(pairs << 1);
  Mask best = wants_two ? pairs : singles;
  if (second_ && second_->segment == cell.segment) best = row.free & BitOfCell(second_->index);
  cell.index = std::countr_zero(best != 0 ? best : row.free);
  second_.reset();
  if (wants_two && (pairs & BitOfCell(cell.index)) != 0) second_ = {cell.segment, cell.index + 1};
  row.free &= ~BitOfCell(cell.index);
  row.used |= BitOfCell(cell.index);
  --free_count_;
  return cell;
}

CellTable::Snapshot CellTable::BeginCheckpoint() {
  emptied_count_ = 0;
  return CopyRows();
}

// Held blocks are not counted by cell: few segments have any, and those wait for a later
// checkpoint.
void CellTable::FindEmptied(uint32_t segment, uint64_t sequence, const Row& then) {
  if (!then.is_counted || then.is_retired || then.held_blocks > 0) return;
  Mask empty = 0;
  for (uint32_t cell = 0; cell < segment_cells_; ++cell) {
    if (then.indexed_blocks[cell] == 0) empty |= BitOfCell(cell) & then.used;
  }
  if (empty == 0) return;
  Change(segment).used &= ~empty;
  emptied_.push_back({segment, sequence, empty});
}

size_t CellTable::FindReleasable(IsRead is_read) const {
  size_t i = 0;
  while (i < durable_ && is_read(emptied_[i].segment)) ++i;
  return i;
}

CellTable::Emptied CellTable::Release(IsRead is_read) {
  const size_t i = FindReleasable(is_read);
  SP_CHECK(i < durable_);
  const Emptied released = emptied_[i];
  emptied_.erase(emptied_.begin() + static_cast<ptrdiff_t>(i));
  --durable_;
  return released;
}

void CellTable::Free(uint32_t segment, Mask cells) {
  Row& row = Change(segment);
  if (row.is_retired || cells == 0) return;
  SP_CHECK(((row.free | row.used) & cells) == 0);
  if (row.free == 0) with_free_.push_back(segment);
  row.free |= cells;
  free_count_ += std::popcount(cells);
}

}  // namespace storpool::chunkstore
