#include "lib/chunkstore/page_reader.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "lib/chunkstore/shared_budget.h"
#include "lib/chunkstore/store_core.h"
#include "lib/chunkstore/table_reading.h"

namespace storpool::chunkstore {
namespace {

// With less nothing would go on: rather the budget is exceeded.
constexpr uint64_t kCacheBytesMin = 8u << 20;
// Batches, the cleaner's windows, and reads under way.
constexpr uint64_t kBuffersBytes = 16u << 20;
constexpr Duration kShareCheckEvery = Duration::Seconds(10);
constexpr char kRepairablePayload[] = "storpool/needs-index-repair";

}  // namespace

absl::Status IndexDamage(absl::string_view what) {
  return absl::DataLossError(
      absl::StrCat("the index is damaged (", what,
                   "): keep the drive unchanged; if volumes are down without it, "
                   "'storpool_disk salvage' makes a repaired copy"));
}

absl::Status RepairableIndexDamage(absl::string_view what) {
  absl::Status status =
      absl::DataLossError(absl::StrCat("a table of the index is damaged (", what, ")"));
  status.SetPayload(kRepairablePayload, absl::Cord());
  return status;
}

bool NeedsIndexRepair(const absl::Status& failure) {
  return failure.GetPayload(kRepairablePayload).has_value();
}

PageReader::PageReader(StoreCore& core)
    : core_(core), share_check_(core.reactor, [this] { CheckShare(); }) {
  if (core_.shared_budget == nullptr) return;
  core_.shared_budget->Join();
  share_check_.StartIn(kShareCheckEvery);
}

PageReader::~PageReader() {
  if (core_.shared_budget != nullptr) core_.shared_budget->Leave();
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
  const absl::Status checked =
      status.ok() ? CheckPage(OwnerOfPages(core_), fetch->table, fetch->page, fetch->frame->bytes)
                  : status;
  if (!absl::IsDataLoss(checked) || !core_.ok()) return End(fetch, checked);
  restoring_.remove_if([](const Task& task) { return task.done(); });
  restoring_.push_back(Restore(fetch));
  restoring_.back().Start();
}

Task PageReader::Restore(Fetch* fetch) {
  const Buffer bytes = core_.pool.Allocate(BytesOfTable(fetch->table));
  const absl::Status status = co_await ReadTable(core_, fetch->table, bytes.data());
  if (status.ok()) {
    std::memcpy(fetch->frame->bytes, bytes.data() + size_t{fetch->page} * kPageBytes, kPageBytes);
  }
  End(fetch, status);
  co_return status;
}

void PageReader::End(Fetch* fetch, const absl::Status& status) {
  core_.segments.DropReader(fetch->table.location);
  spare_.push_back(fetch);
  PageCache::Frame* frame = fetch->frame;
  if (core_.FailIf(status).ok()) PageCache::Loaded(frame);
  core_.Wake();
}

// The share shrinks when another store opens, perhaps on another thread and while this one is idle.
void PageReader::CheckShare() {
  LimitLiveMaps();
  core_.cache.Shrink();
  const bool is_over = core_.cache.memory_bytes() > CacheBytes();
  share_check_.StartIn(is_over ? Duration::Millis(1) : kShareCheckEvery);
}

uint64_t PageReader::CacheBytes() const {
  return std::min(core_.limits.cache_bytes, std::max(UnclaimedBytes(), kCacheBytesMin));
}

void PageReader::LimitLiveMaps() {
  const uint64_t both_bytes = UnclaimedBytes() + core_.segments.live_map_bytes();
  core_.segments.LimitLiveMaps(both_bytes / 2);
}

// A sixteenth is left for what the allocator loses.
uint64_t PageReader::UnclaimedBytes() const {
  const SharedBudget* shared = core_.shared_budget.get();
  const uint64_t budget_bytes =
      shared == nullptr ? core_.budget_bytes : shared->ShareBytes(core_.budget_bytes);
  const uint64_t all = MemoryBytesAllowed(budget_bytes, core_.superblock.size_bytes);
  const uint64_t taken = all / 16 + kBuffersBytes + core_.FixedMemoryBytes();
  return all - std::min(all, taken);
}

}  // namespace storpool::chunkstore
