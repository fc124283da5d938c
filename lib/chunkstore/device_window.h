// A window of device bytes that moves forward, for who reads a stream from its begin to its end.
//
// Always holds: a sector that cannot be read makes only itself unreadable.
#pragma once

#include <cstdint>
#include <span>

#include "lib/chunkstore/task.h"

namespace storpool::chunkstore {

class DeviceWindow {
 public:
  // A rotating drive loses the time of a MiB between two reads.
  DeviceWindow(env::Device& device, BufferPool& pool)
      : device_(device), memory_(pool.Allocate(device.info().rotational ? 8u << 20 : 2u << 20)) {}
  // Makes [offset, min(offset + bytes, limit)) available through At. kDataLoss: some of it cannot
  // be read.
  Task Load(uint64_t offset, uint64_t bytes, uint64_t limit);
  // What is available from `offset` on.
  std::span<const uint8_t> At(uint64_t offset) const;
  bool Has(uint64_t offset, uint64_t bytes) const {
    return offset >= start_ && offset + bytes <= start_ + size_;
  }

 private:
  env::Device& device_;
  Buffer memory_;
  uint64_t start_ = 0;
  uint64_t size_ = 0;
  uint64_t bad_from_ = 0, bad_until_ = 0;  // a window that cannot be read as a whole
};

}  // namespace storpool::chunkstore
