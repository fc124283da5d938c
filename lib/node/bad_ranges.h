// Ranges of a drive whose reads failed only after a long time (design 4.3). A drive serves nothing
// else while it retries a sector, so a read that would fail again is not sent to it.
//
// Invariants: a read is refused only if it contains the whole of a range that has failed and was
// not written since. The number of ranges is bounded.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "lib/base/types.h"

namespace storpool::node {

class BadRanges {
 public:
  struct Range {
    uint64_t begin_bytes = 0;
    uint64_t end_bytes = 0;
  };

  // A fast error costs nothing to repeat, and may come from a link that is down for a moment.
  static bool IsSlowError(const absl::Status& status, Duration latency) {
    return absl::IsDataLoss(status) && latency >= Duration::Seconds(1);
  }

  bool empty() const { return entries_.empty(); }
  void Add(Range range, Instant now) {
    if (entries_.size() == kRangesMax) entries_.erase(entries_.begin());
    entries_.push_back({range, now});
  }
  // The drive remaps a bad sector when it is written.
  void OnWritten(Range write) {
    std::erase_if(entries_, [&](const Entry& bad) {
      return bad.range.begin_bytes < write.end_bytes && write.begin_bytes < bad.range.end_bytes;
    });
  }
  bool FailedWithin(Range read, Duration age, Instant now) const {
    return std::ranges::any_of(entries_, [&](const Entry& bad) {
      return read.begin_bytes <= bad.range.begin_bytes && bad.range.end_bytes <= read.end_bytes &&
             now - bad.failed_at < age;
    });
  }

 private:
  static constexpr size_t kRangesMax = 128;

  struct Entry {
    Range range;
    Instant failed_at;
  };
  std::vector<Entry> entries_;  // oldest first
};

}  // namespace storpool::node
