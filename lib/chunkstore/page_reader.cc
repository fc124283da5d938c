#include "lib/chunkstore/page_reader.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {
namespace {

// With less nothing would go on: rather the budget is exceeded.
constexpr uint64_t kCacheBytesMin = 8u << 20;
// Batches, the cleaner's windows, and reads under way.
constexpr uint64_t kBuffersBytes = 12u << 20;

}  // namespace

absl::Status IndexDamage(absl::string_view what) {
  return absl::DataLossError(
      absl::StrCat("the index is damaged (", what,
                   "): forget the disk and initialise it again, its chains have other mirrors"));
}

void PageReader::Load(const TableRow& table, uint32_t page, PageCache::Frame* frame) {
  if (!core_.ok()) return;
  if (spare_.empty()) spare_.push_back(fetches_.emplace_back(std::make_unique<Fetch>()).get());
  Fetch* fetch = spare_.back();
  spare_.pop_back();
  fetch->reader = this;
  fetch->table = table;
  fetch->page = page;
  fetch->frame = frame;
  fetch->slice = {frame->bytes, kPageBytes};
  fetch->slices = {&fetch->slice, 1};
  fetch->offset_bytes = table.location * kLocationUnitBytes + uint64_t{page} * kPageBytes;
  core_.segments.AddReader(table.location);
  ++pages_read_;
  core_.device.Queue(fetch);
}

void PageReader::OnDone(Fetch* fetch, const absl::Status& status) {
  core_.segments.DropReader(fetch->table.location);
  spare_.push_back(fetch);
  PageCache::Frame* frame = fetch->frame;
  if (core_.FailIf(Check(status, fetch->table, fetch->page, frame->bytes)).ok()) {
    PageCache::Loaded(frame);
  }
  core_.Wake();
}

absl::Status PageReader::Check(const absl::Status& read, const TableRow& table, uint32_t page,
                               const uint8_t* bytes) const {
  const SegmentTable& segments = core_.segments;
  const PageOwner owner{core_.superblock.store, segments.LocationOf(0),
                        segments.LocationOf(segments.size())};
  const absl::Status status = read.ok() ? CheckPage(owner, table, page, bytes) : read;
  return absl::IsDataLoss(status) ? IndexDamage(status.message()) : status;
}

// A sixteenth is left for what the allocator loses.
uint64_t PageReader::CacheBytes() const {
  const uint64_t all = MemoryBytesAllowed(core_.budget_bytes, core_.superblock.size_bytes);
  const uint64_t taken = all / 16 + kBuffersBytes + core_.FixedMemoryBytes();
  return std::min(core_.limits.cache_bytes, std::max(all, taken + kCacheBytesMin) - taken);
}

}  // namespace storpool::chunkstore
