// The last lines of a log, kept in memory for bug reports. Any thread.
//
// Invariant: it holds whole lines, and at most kBytesMax of them.
#pragma once

#include <cstddef>
#include <deque>
#include <mutex>
#include <string>

namespace storpool::env {

class LogTail {
 public:
  static constexpr size_t kBytesMax = size_t{256} << 10;
  static constexpr size_t kLineBytesMax = 4096;

  // `line` ends with a line break. A longer one than kLineBytesMax is cut.
  void Add(std::string line);
  std::string Text() const;

 private:
  mutable std::mutex mutex_;  // guards what follows
  std::deque<std::string> lines_;
  size_t bytes_ = 0;
};

}  // namespace storpool::env
