// Which versions of a chain a mirror received from clients' writes, as opposed to a copy from
// another mirror's store. Only these count in a vote between mirrors (design 4.16). Pure.
//
// Invariant: a version of which anything was copied is in no range. Ranges may be forgotten, which
// only leaves more decisions to the operator.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/types.h"

namespace storpool::node {

class OriginalVersions {
 public:
  static constexpr size_t kRangesMax = 64;

  // From the result of Encode. Anything else gives no ranges.
  explicit OriginalVersions(std::string_view encoded);
  std::string Encode() const;

  bool Contains(Version version) const;

  // Each returns whether the ranges changed. They must then be stored before the entry is.
  bool OnWrite(Version version) {
    if (!ranges_.empty() && ranges_.back().end == kOpen) return false;
    Add({version.raw(), kOpen});
    return true;
  }
  // A resync also copies the later versions. Removing them now saves a change for each.
  bool OnResync(Version version) { return Remove({version.raw(), kOpen}); }
  bool OnRepair(Version version) { return Remove({version.raw(), version.raw() + 1}); }

 private:
  static constexpr uint64_t kOpen = UINT64_MAX;
  struct Range {
    uint64_t begin = 0, end = 0;
  };

  void Add(Range range);
  bool Remove(Range copied);

  std::vector<Range> ranges_;  // oldest first
};

}  // namespace storpool::node
