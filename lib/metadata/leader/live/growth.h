// How fast the disks of a cluster fill: a pure object fed with what they store, and with the time.
//
// Always holds: it remembers a week, in one sample an hour.
#pragma once

#include <cstdint>
#include <deque>

#include "lib/base/types.h"

namespace storpool::metadata {

class Growth {
 public:
  void Add(uint64_t stored_bytes, Instant now) {
    newest_ = {stored_bytes, now};
    if (samples_.empty() || now - samples_.back().at >= kEvery) samples_.push_back(newest_);
    if (samples_.size() > kSamplesMax) samples_.pop_front();
  }

  // Zero: too short to tell.
  Duration span() const {
    const Duration span = samples_.empty() ? Duration() : newest_.at - samples_.front().at;
    return span < kSpanMin ? Duration() : span;
  }
  int64_t bytes_per_day() const {
    if (span() == Duration()) return 0;
    const double grown = static_cast<double>(newest_.stored_bytes) -
                         static_cast<double>(samples_.front().stored_bytes);
    return static_cast<int64_t>(grown * 86400e3 / static_cast<double>(span().millis()));
  }

 private:
  static constexpr Duration kEvery = Duration::Seconds(3600);
  static constexpr Duration kSpanMin = Duration::Seconds(600);
  static constexpr size_t kSamplesMax = 7 * 24 + 1;
  struct Sample {
    uint64_t stored_bytes = 0;
    Instant at;
  };
  std::deque<Sample> samples_;
  Sample newest_;
};

}  // namespace storpool::metadata
