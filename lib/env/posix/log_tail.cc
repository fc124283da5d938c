#include "lib/env/posix/log_tail.h"

#include <utility>

namespace storpool::env {

void LogTail::Add(std::string line) {
  if (line.size() > kLineBytesMax) line.replace(kLineBytesMax - 1, std::string::npos, "\n");
  line.shrink_to_fit();
  const std::lock_guard lock(mutex_);
  bytes_ += line.size();
  lines_.push_back(std::move(line));
  for (; bytes_ > kBytesMax; lines_.pop_front()) bytes_ -= lines_.front().size();
}

std::string LogTail::Text() const {
  const std::lock_guard lock(mutex_);
  std::string text;
  text.reserve(bytes_);
  for (const std::string& line : lines_) text += line;
  return text;
}

}  // namespace storpool::env
