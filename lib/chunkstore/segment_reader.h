// Reads a segment from front to back in windows, optionally one window ahead.
//
// Invariants: a sector that cannot be read fails only the ranges that contain it. The segment has a
// reader (SegmentTable::AddReader) during each call, and from ReadAhead to AwaitReadAhead.
#pragma once

#include <cstdint>

#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class SegmentReader {
 public:
  SegmentReader(StoreCore& core, uint32_t segment)
      : core_(core), end_(core.segments.OffsetOf(segment + 1)) {}

  // Offsets are those of the device. Empty if the range is not in the current window.
  Buffer Find(uint64_t at, uint64_t size_bytes) const;
  // Reads a window of about `window_bytes` if it must. Empty: the range cannot be read.
  Task Get(uint64_t at, uint64_t size_bytes, uint64_t window_bytes, Buffer* bytes);
  // Begins to read the window behind the current one, unless it has already.
  void ReadAhead(uint64_t window_bytes);
  Task AwaitReadAhead();
  // The next Get sees what has been written since the last.
  void Forget() { current_ = {}; }

 private:
  struct Window {
    uint64_t at = 0;
    Buffer memory;

    uint64_t end() const { return at + memory.size(); }
  };

  uint64_t WindowBytesAt(uint64_t at, uint64_t wanted_bytes) const;
  Task Load(uint64_t at, uint64_t size_bytes, Window* window);
  Task LoadAhead(uint64_t at, uint64_t size_bytes);
  Buffer Join(const Window& before, uint64_t at, uint64_t size_bytes) const;

  StoreCore& core_;
  const uint64_t end_;
  Window current_;
  Window ahead_;
  uint64_t unreadable_before_ = 0;  // the end of the last window that could not be read
  Task read_ahead_;
};

}  // namespace storpool::chunkstore
