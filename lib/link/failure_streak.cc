#include "lib/link/failure_streak.h"

#include "lib/base/limits.h"

namespace storpool::link {
namespace {

constexpr int64_t kBadAfterMs = 1500;
static_assert(kBadAfterMs > 2 * kHeartbeatMs, "by then, metadata misses a peer that has died");

// A streak ends with a connection that lasts this long, or with a long pause between attempts.
constexpr Duration kStableConnection = Duration::Seconds(1);
constexpr Duration kPauseMax = Duration::Seconds(5);

}  // namespace

bool FailureStreak::OnFailure(const absl::Status& reason, Instant now) {
  const bool was_stable = ready_at_ && now - *ready_at_ >= kStableConnection;
  if (was_stable || !last_failure_ || now - *last_failure_ > kPauseMax) {
    first_failure_ = now;
    is_bad_ = false;
  }
  ready_at_.reset();
  last_failure_ = now;
  if (is_bad_) return false;
  is_bad_ = absl::IsDeadlineExceeded(reason) || (now - first_failure_).millis() >= kBadAfterMs;
  return is_bad_;
}

}  // namespace storpool::link
