#include "lib/node/original_versions.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace storpool::node {

OriginalVersions::OriginalVersions(std::string_view encoded) {
  const size_t count = encoded.size() / sizeof(Range);
  if (count == 0 || count > kRangesMax || encoded.size() % sizeof(Range) != 0) return;
  ranges_.resize(count);
  std::memcpy(ranges_.data(), encoded.data(), encoded.size());
}

std::string OriginalVersions::Encode() const {
  if (ranges_.empty()) return {};
  return {reinterpret_cast<const char*>(ranges_.data()), ranges_.size() * sizeof(Range)};
}

bool OriginalVersions::Contains(Version version) const {
  return std::ranges::any_of(ranges_, [&](Range range) {
    return range.begin <= version.raw() && version.raw() < range.end;
  });
}

void OriginalVersions::Add(Range range) {
  if (range.begin >= range.end) return;
  ranges_.push_back(range);
  if (ranges_.size() <= kRangesMax) return;
  ranges_.erase(std::ranges::min_element(ranges_, {}, [](Range r) { return r.end - r.begin; }));
}

bool OriginalVersions::Remove(Range copied) {
  const auto overlaps = [&](Range r) { return r.begin < copied.end && copied.begin < r.end; };
  if (std::ranges::none_of(ranges_, overlaps)) return false;
  for (const Range range : std::exchange(ranges_, {})) {
    Add({range.begin, std::min(range.end, copied.begin)});
    Add({std::max(range.begin, copied.end), range.end});
  }
  return true;
}

}  // namespace storpool::node
