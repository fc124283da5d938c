#include "lib/server/process/reactor_sharing.h"

#include <chrono>
#include <utility>

#include "lib/env/posix/steady_wait.h"

namespace storpool::server {
namespace {

// Well below the intervals of heartbeats and keep-alives.
constexpr std::chrono::milliseconds kIdleTurnEvery{100};
// The holder runs what is posted, unless it is about to leave.
constexpr std::chrono::milliseconds kTryAgain{1};

}  // namespace

void ReactorSharing::Serve() {
  std::unique_lock lock(mutex_);
  while (!is_stopping_) {
    env::WaitFor(changed_, lock, reactor_.has_posted() ? kTryAgain : kIdleTurnEvery,
                 [this] { return std::exchange(has_news_, false); });
    lock.unlock();
    TryRun([this] { reactor_.Drive(Duration(), [] { return false; }); });
    lock.lock();
  }
}

void ReactorSharing::Stop() {
  const std::lock_guard lock(mutex_);
  has_news_ = is_stopping_ = true;
  changed_.notify_one();
}

void ReactorSharing::OnPosted() {
  const std::lock_guard lock(mutex_);
  has_news_ = true;
  changed_.notify_one();
}

bool ReactorSharing::TryRun(absl::FunctionRef<void()> fn) {
  const std::unique_lock held(holder_, std::try_to_lock);
  if (held) fn();
  return held.owns_lock();
}

}  // namespace storpool::server
