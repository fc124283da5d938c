#include "lib/chunkstore/tree/memory_table.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace storpool::chunkstore {
namespace {

size_t ArrayClassOf(uint32_t entries) { return entries <= 4 ? 0 : entries <= 16 ? 1 : 2; }

}  // namespace

void MemoryTable::Put(const Patch& patch) {
  const Rows::Position at = rows_.LowerBound(patch.key);
  const Row* there = rows_.At(at);
  if (there == nullptr || there->key() != patch.key) {
    Row row;
    row.strip = patch.key.strip;
    row.layer = patch.key.layer;
    return Store(patch, rows_.Insert(at, row));
  }
  Row& row = rows_.Change(at);
  if (patch.whole || patch.mask == kAllBlocks) return Store(patch, row);
  // In place, as most small writes are.
  if (CountOf(row.mask | patch.mask) <= row.capacity && CountOf(patch.mask & ~row.mask) <= 1 &&
      row.capacity > 0) {
    for (const uint32_t block : BlocksOf(patch.mask)) {
      IndexEntry* const entry = row.array + CountOf(row.mask & MaskBelow(block));
      if ((row.mask & MaskOf(block)) == 0) {
        IndexEntry* const end = row.array + CountOf(row.mask);
        std::copy_backward(entry, end, end + 1);
        row.mask |= MaskOf(block);
      }
      *entry = patch.entries[block];
    }
    row.whole = row.whole || row.mask == kAllBlocks;
    return;
  }
  merged_.Begin(patch.key);
  for (const uint32_t block : BlocksOf(patch.mask)) merged_.Set(block, patch.entries[block]);
  merged_.Underlay(row.packed(), kAllBlocks);
  Store(merged_, row);
}

void MemoryTable::Store(const Patch& patch, Row& row) {
  row.mask = patch.mask;
  row.whole = patch.whole || patch.mask == kAllBlocks;
  const uint32_t count = CountOf(patch.mask);
  if (count <= 1 || (patch.entries[*BlocksOf(patch.mask)].is_hole() &&
                     patch.ShortestForm() == PatchForm::kSame)) {
    GiveBack(row);
    row.same = count == 0 ? IndexEntry() : patch.entries[*BlocksOf(patch.mask)];
    return;
  }
  if (count > row.capacity) {
    GiveBack(row);
    row.capacity = static_cast<uint8_t>(4u << 2 * ArrayClassOf(count));
    row.array = TakeArray(row.capacity);
  }
  patch.Pack(PatchForm::kOwn, reinterpret_cast<uint8_t*>(row.array));
}

IndexEntry* MemoryTable::TakeArray(uint32_t capacity) {
  IndexEntry*& spare = spare_[ArrayClassOf(capacity)];
  if (IndexEntry* array = spare; array != nullptr) {
    std::memcpy(static_cast<void*>(&spare), array, sizeof(void*));
    return array;
  }
  if (taken_ % kSlabEntries + capacity > kSlabEntries) taken_ = RoundUp(taken_, kSlabEntries);
  if (taken_ / kSlabEntries == slabs_.size()) slabs_.push_back(std::make_unique<Slab>());
  IndexEntry* array = slabs_[taken_ / kSlabEntries]->data() + taken_ % kSlabEntries;
  taken_ += capacity;
  return array;
}

void MemoryTable::GiveBack(Row& row) {
  if (row.capacity == 0) return;
  IndexEntry*& spare = spare_[ArrayClassOf(std::exchange(row.capacity, 0))];
  std::memcpy(static_cast<void*>(row.array), static_cast<void*>(&spare), sizeof(void*));
  spare = row.array;
}

void MemoryTable::Clear() {
  rows_.Clear();
  taken_ = 0;
  spare_ = {};
}

}  // namespace storpool::chunkstore
