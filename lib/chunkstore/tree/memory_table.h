// The newest patches of the tree, one for each key, until they are written as a run.
//
// Always holds: in steady state nothing is allocated.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "lib/chunkstore/format/patch.h"
#include "lib/chunkstore/tree/sorted_rows.h"

namespace storpool::chunkstore {

class MemoryTable {
 public:
  struct Row {
    uint64_t strip = 0;
    uint32_t layer = 0;
    bool whole = false;
    uint8_t capacity = 0;  // of the array; 0: there is none
    BlockMask mask = 0;
    union {
      IndexEntry same = {};
      IndexEntry* array;  // an entry for each block of the mask
    };

    PatchKey key() const { return {strip, layer}; }
    PackedPatch packed() const {
      if (capacity == 0) {
        return {key(), mask, whole, PatchForm::kSame, reinterpret_cast<const uint8_t*>(&same)};
      }
      return {key(), mask, whole, PatchForm::kOwn, reinterpret_cast<const uint8_t*>(array)};
    }
  };
  using Rows = SortedRows<Row>;

  const Rows& rows() const { return rows_; }
  size_t bytes_in_use() const { return rows_.bytes_in_use() + taken_ * sizeof(IndexEntry); }
  size_t memory_bytes() const { return rows_.memory_bytes() + slabs_.size() * sizeof(Slab); }

  // Lays a patch over what is there of its key.
  void Put(const Patch& patch);
  void Clear();

 private:
  static constexpr size_t kSlabEntries = 4096;
  using Slab = std::array<IndexEntry, kSlabEntries>;

  void Store(const Patch& patch, Row& row);
  IndexEntry* TakeArray(uint32_t capacity);
  void GiveBack(Row& row);

  Rows rows_;
  std::vector<std::unique_ptr<Slab>> slabs_;
  size_t taken_ = 0;  // entries of the slabs, from the first on
  // Arrays of 4, 16 and 64 entries that were given back; each begins with the address of the next.
  std::array<IndexEntry*, 3> spare_ = {};
  Patch merged_;
};

}  // namespace storpool::chunkstore
