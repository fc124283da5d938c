#include "lib/backup/repository/image.h"

#include <algorithm>

#include "lib/base/assign_or_return.h"
#include "lib/base/limits.h"

namespace storpool::backup {

absl::StatusOr<std::vector<ByteRange>> ChangeCursor::Within(ByteRange window) {
  std::vector<ByteRange> ranges;
  for (uint64_t at = window.begin; at < window.end; at = page_.next_offset_bytes()) {
    if (at < page_begin_ || at >= page_.next_offset_bytes()) {
      SP_ASSIGN_OR_RETURN(page_, list_(since_, at));
      page_begin_ = at;
      if (page_.next_offset_bytes() <= at) return absl::InternalError("the snapshot ends early");
    }
    for (const SnapshotChangesAnswer::Range& range : page_.ranges()) {
      const uint64_t last = range.offset_bytes() + range.size_bytes() - 1;
      const uint64_t begin = std::max(at, range.offset_bytes()) / kBlockBytes * kBlockBytes;
      const uint64_t end = std::min(window.end, (last / kBlockBytes + 1) * kBlockBytes);
      if (last < at || begin >= end) continue;
      if (!ranges.empty() && end < ranges.back().end) {
        return absl::InternalError("metadata lists the snapshot's changes out of order");
      }
      if (ranges.empty() || ranges.back().end < begin) ranges.push_back({begin, end});
      ranges.back().end = end;
    }
  }
  return ranges;
}

}  // namespace storpool::backup
