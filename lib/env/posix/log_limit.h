// Limits the rate of a daemon's log, so that no repeated event fills a disk or drowns other lines.
//
// Invariants: in a minute at most kAlikeMax lines of one shape (text_shape.h) pass, and kLinesMax
// of one level and component. Every suppressed line is counted in a later one. Debug lines and
// those of the audit log always pass. It has no clock and no lock.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "lib/base/types.h"
#include "lib/env/log_sink.h"

namespace storpool::env {

class LogLimit {
 public:
  static constexpr uint64_t kAlikeMax = 20;
  static constexpr uint64_t kLinesMax = 1000;
  static constexpr Duration kPeriod = Duration::Seconds(60);
  using Write = std::function<void(LogLevel, std::string_view component, std::string_view text)>;

  explicit LogLimit(Write write) : write_(std::move(write)) {}

  void Log(LogLevel level, std::string_view component, std::string_view text, Instant now);
  // Writes the counts of suppressed lines, and starts a new period.
  void Flush();

 private:
  struct Alike {
    uint64_t lines = 0;
    std::string last;  // that was suppressed
  };
  struct Source {
    uint64_t lines = 0;  // that kAlikeMax has let pass
    std::map<std::string, Alike> shapes;
  };

  const Write write_;
  Instant since_;
  std::map<std::pair<LogLevel, std::string>, Source> sources_;
};

}  // namespace storpool::env
