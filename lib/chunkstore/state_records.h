// Lines, notes and chains of a store as they are at one instant, as the records that say so.
//
// Always holds: applied in their order to an empty store, they give that state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "lib/chunkstore/state/store_state.h"

namespace storpool::chunkstore {

class StateRecords {
 public:
  struct One {
    RecordKind kind;
    uint32_t body_bytes;
    size_t first_word;
  };

  explicit StateRecords(const StoreState& state);

  const std::vector<One>& all() const { return records_; }
  std::span<const uint8_t> BodyOf(const One& record) const {
    return {reinterpret_cast<const uint8_t*>(words_.data() + record.first_word), record.body_bytes};
  }
  uint64_t bytes() const { return (words_.size() + records_.size()) * sizeof(uint64_t); }
  // Returns the body, zeroed; it stays where it is until the next call.
  uint8_t* Add(RecordKind kind, uint32_t body_bytes);

 private:
  std::vector<One> records_;
  std::vector<uint64_t> words_;
};

}  // namespace storpool::chunkstore
