#include "lib/node/drive_probe.h"

#include <algorithm>
#include <utility>

#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/superblock.h"

namespace storpool::node {
namespace {

// From one test read to the next, in blocks: far enough to miss every cache.
constexpr uint64_t kProbeStride = 999'983;
// Between the first superblock and the first segment, in every disk format. In a journal it is the
// end of the first copy of the table, which a large one uses.
constexpr uint64_t kProbeWriteOffset = chunkstore::kAreaBytes - kBlockBytes;
static_assert(kProbeWriteOffset >= chunkstore::kSuperblockBytes &&
              kProbeWriteOffset < chunkstore::kJournalCopyBytes);
// Each error keeps the disk out for seconds longer.
constexpr int kSearchErrorsMax = 16;

}  // namespace

DriveProbe::DriveProbe(env::Device& device, env::Reactor& reactor, BadRanges& bad, Test test,
                       Duration enough)
    : device_(device), reactor_(reactor), bad_(bad), test_(test), enough_(enough), lag_(reactor) {
  slices = {&slice_, 1};
}

void DriveProbe::Run() {
  if (busy()) return;
  if (!suspects_.empty()) return Search();
  switch (test_) {
    case Test::kNone:
      return;
    case Test::kReads:
      read_block_ = (read_block_ + kProbeStride) % (device_.info().size_bytes / kBlockBytes);
      return Start(Step::kTest, Op::kRead, read_block_ * kBlockBytes, kBlockBytes);
    case Test::kWrites:
      memory_.fill(0);
      return Start(Step::kTest, Op::kWrite, kProbeWriteOffset, kBlockBytes);
    case Test::kRewrites:
      return Start(Step::kReadForRewrite, Op::kRead, kProbeWriteOffset, kBlockBytes);
    case Test::kNodeLag:
      const Duration mean = lag_.Take(), longest = lag_.TakeLongest();
      passed_ = mean > Duration() && (watches_for_stalls() ? longest : mean) <= enough_;
      return lag_.Sample();
  }
}

void DriveProbe::Search() {
  BadRanges::Range& range = suspects_.back();
  const uint64_t size_bytes =
      std::min<uint64_t>(device_.info().sector_bytes, range.end_bytes - range.begin_bytes);
  Start(Step::kSearch, Op::kRead, range.begin_bytes, size_bytes);
  range.begin_bytes += size_bytes;
  if (range.begin_bytes == range.end_bytes) suspects_.pop_back();
}

void DriveProbe::Start(Step step, Op what, uint64_t at_bytes, uint64_t size_bytes) {
  step_ = step;
  began_ = reactor_.Now();
  op = what;
  durable = what == Op::kWrite;
  offset_bytes = at_bytes;
  slice_ = {memory_.data(), size_bytes};
  device_.Queue(this);
}

void DriveProbe::OnDone(const absl::Status& status) {
  const Step step = std::exchange(step_, Step::kIdle);
  if (step == Step::kReadForRewrite && status.ok()) {
    return Start(Step::kTest, Op::kWrite, kProbeWriteOffset, kBlockBytes);
  }
  if (step != Step::kSearch) {
    passed_ = status.ok() && reactor_.Now() - began_ <= enough_;
    return;
  }
  if (BadRanges::IsSlowError(status, reactor_.Now() - began_)) {
    bad_.Add({offset_bytes, offset_bytes + slice_.size_bytes}, reactor_.Now());
  }
  if (!status.ok() && ++errors_ >= kSearchErrorsMax) suspects_.clear();
  if (!suspects_.empty()) Search();
}

}  // namespace storpool::node
