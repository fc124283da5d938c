// Log lines to standard error: one write(2) a line, so that lines of several threads and processes
// never mix. Their rate is limited (log_limit.h).
//
//   2026-11-23T00:22:14.123456Z INFO  node: disk 101: opened, incarnation 4
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "lib/env/log_sink.h"
#include "lib/env/posix/log_limit.h"
#include "lib/env/posix/log_tail.h"

namespace storpool::env {

// With the current time and a line break.
std::string FormatLogLine(LogLevel level, std::string_view component, std::string_view text);

class FileLog : public LogSink {
 public:
  // Lines below `lowest` are dropped.
  static std::unique_ptr<FileLog> ToStderr(LogLevel lowest);
  ~FileLog() override { limit_.Flush(); }

  bool Enabled(LogLevel level) const override { return level >= lowest_; }
  void Log(LogLevel level, std::string_view component, std::string_view text) override;
  std::string Tail() const override { return tail_.Text(); }

 private:
  explicit FileLog(LogLevel lowest);
  void Write(LogLevel level, std::string_view component, std::string_view text);

  const LogLevel lowest_;
  LogTail tail_;
  std::mutex mutex_;  // guards `limit_`
  LogLimit limit_;
};

}  // namespace storpool::env
