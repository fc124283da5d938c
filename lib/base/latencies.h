// Requests counted by how long they took, in buckets of a quarter of an octave from 8 us to 17 s.
//
// Always holds: counting allocates nothing, and takes a few instructions. The buckets are part of
// what daemons tell each other (figures.proto), so they never change.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>

#include "lib/base/types.h"

namespace storpool {

class Latencies {
 public:
  static constexpr size_t kPerOctave = 4;
  // The first is of all that took less than 8 us, the last of all that took longer than 17 s.
  static constexpr size_t kBuckets = 21 * kPerOctave + 2;

  // What all of a bucket stay below; of the last one, nothing.
  static Duration EndOf(size_t bucket);

  void Add(Duration took) {
    const auto nanos = static_cast<uint64_t>(std::max<int64_t>(took.nanos(), 0));
    ++counts[BucketOf(nanos / 1000)];
    sum_ns += nanos;
  }
  Latencies& operator+=(const Latencies& other);
  // `earlier` is what this was.
  Latencies Since(const Latencies& earlier) const;

  uint64_t count() const;
  // Both are zero without requests.
  Duration Mean() const;
  Duration Percentile(uint32_t percent) const;

  std::array<uint64_t, kBuckets> counts = {};
  uint64_t sum_ns = 0;

 private:
  static size_t BucketOf(uint64_t micros) {
    if (micros < 8) return 0;
    const auto octave = static_cast<size_t>(std::bit_width(micros)) - 4;
    return std::min(1 + octave * kPerOctave + (micros >> (octave + 1)) % kPerOctave, kBuckets - 1);
  }
};

// Requests that have ended.
struct Traffic {
  void Add(bool is_read, uint64_t size_bytes, Duration took) {
    (is_read ? reads : writes).Add(took);
    (is_read ? read_bytes : written_bytes) += size_bytes;
  }
  Traffic& operator+=(const Traffic& other);
  Traffic Since(const Traffic& earlier) const;
  uint64_t count() const { return reads.count() + writes.count() + errors; }

  Latencies reads, writes;  // that have succeeded
  uint64_t read_bytes = 0;
  uint64_t written_bytes = 0;
  uint64_t errors = 0;
};

}  // namespace storpool
