#include "lib/metadata/leader/live/governor.h"

#include <algorithm>
#include <utility>

namespace storpool::metadata {
namespace {

// Longer than from one heartbeat to the next.
constexpr Duration kWindow = Duration::Millis(1000);
constexpr Duration kWindowMax = Duration::Seconds(4);
// With fewer requests a p99 is chance, so the window lasts longer.
constexpr uint64_t kWindowRequests = 200;
constexpr uint64_t kSideRequestsMin = 20;
constexpr Duration kClientsLinger = Duration::Seconds(2);
// Chains move some at a time: the gap between two of them is not the end.
constexpr Duration kWorkLingers = Duration::Seconds(5);
constexpr Duration kListenEvery = Duration::Seconds(60);
constexpr int kCutsMax = 8;
// Background work seldom slows clients down by this factor, so they have probably become lighter.
constexpr double kLoadFallFactor = 8;
constexpr Duration kFollowLoadEvery = Duration::Seconds(20);
constexpr uint32_t kHurtsPercent = 150;
constexpr uint32_t kUnfeltPercent = 125;
// Requests in flight, on average, below which load is light: per disk, and in a small cluster.
constexpr double kLightLoadPerDisk = 0.1;
constexpr double kLightLoadMin = 0.5;

std::array<const Latencies*, 2> SidesOf(const Traffic& traffic) {
  return {&traffic.reads, &traffic.writes};
}

}  // namespace

void Governor::Heard(const Traffic& traffic, Instant now) {
  if (traffic.count() == 0) return;
  window_ += traffic;
  clients_until_ = now + kClientsLinger;
}

void Governor::Tick(bool is_busy, uint64_t fastest, Instant now) {
  if (is_busy) work_until_ = now + kWorkLingers;
  if (has_work() != (now < work_until_)) {
    phase_ = has_work() ? Phase::kIdle : Phase::kWorking;
    has_hurt_ = false;
    pace_ = kPaceFirst;
    cuts_ = 0;
    latency_percent_ = 0;
    listen_at_ = now + kListenEvery;
    window_ = {};
    window_began_ = now;
  }
  const bool has_enough =
      window_.count() >= kWindowRequests || phase_ == Phase::kSettling || !clients_are_active(now);
  if (now - window_began_ < (has_enough ? kWindow : kWindowMax)) return;
  const Traffic heard = std::exchange(window_, {});
  MeasureLoad(heard, now - std::exchange(window_began_, now));
  switch (phase_) {
    case Phase::kIdle:
      return LearnQuiet(heard);
    case Phase::kWorking:
      return Judge(heard, fastest, now);
    case Phase::kSettling:
      phase_ = Phase::kListening;
      return;
    case Phase::kListening:
      LearnQuiet(heard);
      phase_ = Phase::kWorking;
      if (cuts_ >= kCutsMax) has_hurt_ = false;  // they have not helped: it was something else
      cuts_ = 0;
      listen_at_ = now + kListenEvery;
      return;
  }
}

bool Governor::IsLoadLight(size_t disks) const {
  return load_ < std::max(kLightLoadMin, kLightLoadPerDisk * static_cast<double>(disks));
}

// Little's law, with medians so that the stall of a failover does not count. Background work slows
// clients down, which must not make their load look lighter than it was.
void Governor::MeasureLoad(const Traffic& heard, Duration span) {
  const bool is_quiet = phase_ == Phase::kIdle || phase_ == Phase::kListening;
  double load = 0;
  for (size_t side = 0; side < quiet_median_.size(); ++side) {
    const Latencies& latencies = *SidesOf(heard)[side];
    if (latencies.count() == 0) continue;
    Duration& quiet = quiet_median_[side];
    const Duration median = latencies.Percentile(50);
    if (is_quiet || quiet == Duration() || median < quiet) quiet = median;
    load += static_cast<double>(latencies.count()) * static_cast<double>(quiet.nanos()) /
            static_cast<double>(span.nanos());
  }
  if (is_quiet) quiet_load_ = phase_ == Phase::kListening ? load : (3 * quiet_load_ + load) / 4;
  load_ = std::max(load, quiet_load_);
  if (is_quiet) was_light_ = load < kLightLoadMin;
  has_load_fallen_ = quiet_load_ >= kLightLoadMin &&
                     (load * kLoadFallFactor < quiet_load_ || (was_light_ && load < kLightLoadMin));
}

// One stall must not pass for what is usual; a figure that is measured on purpose counts in full.
void Governor::LearnQuiet(const Traffic& heard) {
  for (size_t side = 0; side < quiet_p99_.size(); ++side) {
    const Latencies& latencies = *SidesOf(heard)[side];
    if (latencies.count() < kSideRequestsMin) continue;
    const Duration p99 = latencies.Percentile(99);
    Duration& quiet = quiet_p99_[side];
    const bool is_anew = quiet == Duration() || phase_ == Phase::kListening;
    quiet = is_anew ? p99 : (quiet + std::min(p99, quiet * 3 / 2)) / 2;
  }
}

void Governor::Judge(const Traffic& heard, uint64_t fastest, Instant now) {
  int64_t percent = 0;
  bool is_unknown = false;
  for (size_t side = 0; side < quiet_p99_.size(); ++side) {
    const Latencies& latencies = *SidesOf(heard)[side];
    if (latencies.count() < kSideRequestsMin) continue;
    const int64_t quiet_ns = quiet_p99_[side].nanos();
    is_unknown = is_unknown || quiet_ns == 0;
    if (quiet_ns != 0)
      percent = std::max(percent, latencies.Percentile(99).nanos() * 100 / quiet_ns);
  }
  latency_percent_ = static_cast<uint32_t>(std::min<int64_t>(percent, UINT32_MAX));
  cuts_ = percent > kHurtsPercent ? cuts_ + 1 : 0;
  if (cuts_ > 0) {
    pace_ = std::max(kPaceMin, pace_ / 2);
    has_hurt_ = true;
  } else if (percent <= kUnfeltPercent && !is_unknown && fastest >= pace_ / 2) {
    // Only one that is used: else it would take long to bite again.
    pace_ += pace_ / (has_hurt_ ? 8 : 2);
  }
  if (rebuild_rate_ > pace_) cuts_ = 0;  // these cuts cannot help, so they prove nothing
  if (is_unknown || cuts_ >= kCutsMax || (percent != 0 && now >= listen_at_))
    phase_ = Phase::kSettling;
  if (has_load_fallen_ && heard.count() > 0 && now >= follow_load_at_) {
    follow_load_at_ = now + kFollowLoadEvery;
    phase_ = Phase::kSettling;
  }
}

}  // namespace storpool::metadata
