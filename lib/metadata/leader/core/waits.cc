#include "lib/metadata/leader/core/waits.h"

#include <iterator>
#include <utility>
#include <vector>

namespace storpool::metadata {

void Waits::Add(Condition condition, Duration timeout, Done done, Caller caller) {
  const Instant deadline = timeout == Duration() ? Instant::Max() : context_.Now() + timeout;
  waits_.push_back({std::move(condition), deadline, std::move(done), std::move(caller)});
  context_.changed();
}

void Waits::Check() {
  std::list<Wait> finished;
  std::vector<absl::Status> results;
  for (auto it = waits_.begin(); it != waits_.end();) {
    const auto next = std::next(it);
    if (it->caller.gone()) {
      results.push_back(absl::CancelledError("the caller has gone"));
      finished.splice(finished.end(), waits_, it);
    } else if (it->condition(context_.state, context_.live)) {
      results.push_back(absl::OkStatus());
      finished.splice(finished.end(), waits_, it);
    } else if (context_.Now() >= it->deadline) {
      results.push_back(absl::DeadlineExceededError("timed out"));
      finished.splice(finished.end(), waits_, it);
    }
    it = next;
  }
  size_t i = 0;
  for (Wait& wait : finished) wait.done(results[i++]);
}

}  // namespace storpool::metadata
