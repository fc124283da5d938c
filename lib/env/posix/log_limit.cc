#include "lib/env/posix/log_limit.h"

#include "absl/strings/str_cat.h"
#include "lib/base/text_shape.h"

namespace storpool::env {

void LogLimit::Log(LogLevel level, std::string_view component, std::string_view text, Instant now) {
  if (now - since_ >= kPeriod) Flush();
  if (level == LogLevel::kDebug || component == "audit") return write_(level, component, text);
  if (sources_.empty()) since_ = now;
  Source& source = sources_[{level, std::string(component)}];
  if (source.lines >= kLinesMax) {
    if (source.lines++ == kLinesMax) {
      write_(level, component, "further lines are suppressed for up to a minute");
    }
    return;
  }
  Alike& alike = source.shapes[ShapeOf(text)];
  if (++alike.lines <= kAlikeMax) {
    ++source.lines;
    return write_(level, component, text);
  }
  alike.last = text;
  if (alike.lines == kAlikeMax + 1) {
    write_(level, component, "lines like this are suppressed for up to a minute: " + alike.last);
  }
}

void LogLimit::Flush() {
  for (const auto& [key, source] : std::exchange(sources_, {})) {
    const auto& [level, component] = key;
    for (const auto& [shape, alike] : source.shapes) {
      if (alike.lines <= kAlikeMax) continue;
      write_(level, component,
             absl::StrCat("suppressed ", alike.lines - kAlikeMax, " lines like: ", alike.last));
    }
    if (source.lines > kLinesMax) {
      write_(level, component, absl::StrCat("suppressed ", source.lines - kLinesMax, " lines"));
    }
  }
}

}  // namespace storpool::env
