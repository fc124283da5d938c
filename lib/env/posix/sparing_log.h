// A log for what strangers cause: they can neither fill a disk by it nor drown other lines.
//
// Always holds: within a minute no line is said twice, and no more than kLinesMax are. Any thread.
#pragma once

#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "lib/env/clock.h"
#include "lib/env/log_sink.h"

namespace storpool::env {

class SparingLog final : public LogSink {
 public:
  static constexpr size_t kLinesMax = 100;
  static constexpr Duration kPeriod = Duration::Seconds(60);

  // Both outlive it.
  SparingLog(LogSink& inner, const Clock& clock) : inner_(inner), clock_(clock) {}

  bool Enabled(LogLevel level) const override { return inner_.Enabled(level); }
  void Log(LogLevel level, std::string_view component, std::string_view text) override {
    const std::lock_guard lock(mutex_);
    if (said_.empty() || clock_.Now() - since_ >= kPeriod) {
      said_.clear();
      since_ = clock_.Now();
    }
    if (said_.size() == kLinesMax || !said_.emplace(text).second) return;
    inner_.Log(level, component,
               said_.size() < kLinesMax ? text : "more lines like these are left out for a minute");
  }

 private:
  LogSink& inner_;
  const Clock& clock_;
  std::mutex mutex_;  // guards what follows
  Instant since_;
  std::set<std::string> said_;
};

}  // namespace storpool::env
