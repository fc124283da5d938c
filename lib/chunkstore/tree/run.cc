#include "lib/chunkstore/tree/run.h"

#include <algorithm>

namespace storpool::chunkstore {
namespace {

// Who misses a page gets so many of those behind it as well, if they belong to the range.
constexpr uint32_t kPagesAhead = 15;

}  // namespace

void RunCursor::Next() {
  if (index_ + 1 == page_.size()) return Seek(key().Next());
  ++index_;
  if (key() > range_->last) at_ = At::kEnd;
}

void RunCursor::Seek(PatchKey from) {
  from = std::max(from, run_->from);
  at_ = At::kEnd;
  if (from > range_->last) return;
  auto table = std::partition_point(run_->tables.begin(), run_->tables.end(),
                                    [from](const TableRow& t) { return LastKeyOf(t) < from; });
  for (; at_ == At::kEnd && table != run_->tables.end() && FirstKeyOf(*table) <= range_->last;
       ++table) {
    at_ = SeekIn(*table, from);
  }
}

RunCursor::At RunCursor::SeekIn(const TableRow& table, PatchKey from) {
  const auto* summary = reinterpret_cast<const Summary*>(hold_->Page(table, 0));
  if (summary == nullptr) return At::kMissingPage;
  const bool one_strip = range_->first.strip == range_->last.strip;
  if (one_strip && range_->wanted != 0 && !summary->MayHave(from.strip, range_->wanted)) {
    return At::kEnd;
  }
  const auto belongs = [&](uint32_t page) {
    return page < table.pages && summary->FirstOf(page) <= range_->last;
  };
  for (uint32_t page = summary->PageOf(from); belongs(page); ++page) {
    const uint8_t* bytes = hold_->Page(table, page);
    if (bytes == nullptr) {
      for (uint32_t i = 1; i <= kPagesAhead && belongs(page + i); ++i) hold_->Page(table, page + i);
      return At::kMissingPage;
    }
    page_ = PatchPage(bytes);
    index_ = page_.LowerBound(from);
    if (index_ < page_.size()) return key() <= range_->last ? At::kPatch : At::kEnd;
  }
  return At::kEnd;
}

}  // namespace storpool::chunkstore
