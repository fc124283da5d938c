#include "lib/node/scan_queue.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "lib/base/limits.h"

namespace storpool::node {
namespace {

// Acknowledgements are not told here: while something waits they are looked for.
constexpr Duration kScanAgain = Duration::Millis(1);

}  // namespace

ScanQueue::ScanQueue(env::Reactor& reactor, const Throttle& throttle,
                     std::function<uint64_t()> bytes_out)
    : throttle_(throttle), bytes_out_(std::move(bytes_out)), timer_(reactor, [this] { Pump(); }) {}

void ScanQueue::Add(DiskId disk, size_t copies, absl::AnyInvocable<void()> start,
                    absl::AnyInvocable<bool() const> is_behind) {
  waiting_.insert(std::ranges::upper_bound(waiting_, copies, {}, &Step::copies),
                  {disk, copies, std::move(start), std::move(is_behind)});
  Pump();
}

void ScanQueue::OnEnded(DiskId disk) {
  --running_;
  --running_on_[disk];
  Pump();
}

void ScanQueue::Forget(DiskId disk) {
  running_ -= running_on_[disk];
  running_on_.erase(disk);
  std::erase_if(waiting_, [disk](const Step& step) { return step.disk == disk; });
}

void ScanQueue::Stop() {
  waiting_.clear();
  timer_.Stop();
}

bool ScanQueue::IsBusy(DiskId disk) const {
  const auto running = running_on_.find(disk);
  return (running != running_on_.end() && running->second > 0) ||
         std::ranges::find(waiting_, disk, &Step::disk) != waiting_.end();
}

void ScanQueue::Pump() {
  const bool is_tight = throttle_.is_tight();
  const uint64_t running_max = is_tight ? 1 : kRunningMax;
  // A step brings a request's worth of payload, about.
  while (!waiting_.empty() && bytes_out_() + (running_ + 1) * kRequestBytesMax <= kBytesMax) {
    std::optional<Duration> soonest;
    const auto next = std::ranges::find_if(waiting_, [&](const Step& step) {
      if (running_on_[step.disk] >= running_max) return false;  // until one ends
      Duration wait = throttle_.WaitOf(step.disk);
      if (is_tight && step.is_behind()) wait = std::max(wait, kScanAgain);
      soonest = std::min(soonest.value_or(wait), wait);
      return wait == Duration();
    });
    if (next == waiting_.end()) {
      if (soonest) timer_.StartIn(*soonest);
      return;
    }
    Step step = std::move(*next);
    waiting_.erase(next);
    ++running_;
    ++running_on_[step.disk];
    step.start();
  }
  if (!waiting_.empty()) timer_.StartIn(kScanAgain);
}

}  // namespace storpool::node
