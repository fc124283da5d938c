#include "lib/node/trim_wait.h"

#include <utility>

namespace storpool::node {

TrimWait::TrimWait(env::Reactor& reactor)
    : reactor_(reactor), timer_(reactor, [this] { OnTime(); }) {}

bool TrimWait::Add(absl::AnyInvocable<void()> ask_again) {
  if (reactor_.Now() < rests_until_) return false;
  if (!since_) since_ = reactor_.Now();
  waiting_.push_back(std::move(ask_again));
  if (!timer_.active()) timer_.StartIn(kPause);
  return true;
}

void TrimWait::OnTime() {
  if (since_ && reactor_.Now() - *since_ >= kPatience) rests_until_ = reactor_.Now() + kRest;
  for (auto& ask_again : std::exchange(waiting_, {})) ask_again();
  if (waiting_.empty()) since_.reset();
}

}  // namespace storpool::node
