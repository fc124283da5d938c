// Whether clients write heavily, or so little that the disk has time for other work (design 4.9).
//
// A leaky bucket. Load is heavy from when a MiB has piled up until all has drained, so a burst
// counts at once, and a short gap in it does not end it.
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/base/types.h"

namespace storpool::chunkstore {

class WriteLoad {
 public:
  void Add(uint64_t bytes, Instant now) {
    const auto elapsed_ns = static_cast<uint64_t>((now - last_).nanos());
    level_bytes_ -= std::min(level_bytes_, elapsed_ns / kDrainNsPerByte);
    const bool was_heavy = is_heavy_ && level_bytes_ > 0;
    level_bytes_ = std::min(level_bytes_ + bytes, kHeavyBytes);
    is_heavy_ = was_heavy || level_bytes_ == kHeavyBytes;
    last_ = now;
  }
  bool is_heavy() const { return is_heavy_; }

 private:
  static constexpr uint64_t kHeavyBytes = 1u << 20;
  static constexpr uint64_t kDrainNsPerByte = 250;  // 4 MB/s

  uint64_t level_bytes_ = 0;
  Instant last_;
  bool is_heavy_ = false;
};

}  // namespace storpool::chunkstore
