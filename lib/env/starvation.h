// Whether a reactor's thread gets the processor that it needs. One that does not is late with
// everything, and would look to others as if its network or its drives were at fault.
//
// Always holds: a change is logged, once.
#pragma once

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "lib/env/clock.h"
#include "lib/env/log_sink.h"

namespace storpool::env {

class Starvation {
 public:
  // Both outlive it.
  Starvation(const Clock& clock, LogSink& log) : clock_(clock), log_(log) {}

  // On that thread, every second or so.
  void Look() {
    const Instant now = clock_.Now();
    if (has_looked_ && now - looked_at_ < kSpan) return;
    const Duration waited = clock_.WaitedForProcessor();
    if (has_looked_) Judge((waited - waited_).nanos() * 100 / (now - looked_at_).nanos());
    has_looked_ = true;
    looked_at_ = now;
    waited_ = waited;
  }

  // Of the last seconds, in which it was ready to run and did not. 0: it is not starved.
  uint32_t percent() const { return percent_; }

 private:
  static constexpr Duration kSpan = Duration::Seconds(4);
  // Daemons that are busy and share a few cores wait half of the time.
  static constexpr int64_t kStarvedPercent = 80;

  void Judge(int64_t percent) {
    const bool is_starved = percent >= kStarvedPercent;
    if (is_starved && percent_ == 0) {
      log_.Log(LogLevel::kWarning, "processor",
               absl::StrCat("this daemon is starved: it waits for a processor ",
                            std::min<int64_t>(percent, 100),
                            " % of the time; reserve cores for it: 'storpoolctl cg conf'"));
    } else if (!is_starved && percent_ != 0) {
      log_.Log(LogLevel::kInfo, "processor", "this daemon is starved no more");
    }
    percent_ = is_starved ? static_cast<uint32_t>(std::min<int64_t>(percent, 100)) : 0;
  }

  const Clock& clock_;
  LogSink& log_;
  bool has_looked_ = false;
  Instant looked_at_;
  Duration waited_;
  uint32_t percent_ = 0;
};

}  // namespace storpool::env
