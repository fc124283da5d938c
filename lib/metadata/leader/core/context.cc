#include "lib/metadata/leader/core/context.h"

#include "absl/strings/str_cat.h"

namespace storpool::metadata {

void Context::AddAlarm(const std::string& from, const std::string& text) const {
  live.AddAlarm(reactor.clock().WallSeconds(), from, text);
  sink.Log(env::LogLevel::kWarning, "metadata", absl::StrCat(from, ": ", text));
}

}  // namespace storpool::metadata
