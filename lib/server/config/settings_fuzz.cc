// Any text as settings: refused, or understood alike when it is written in the plain form again.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "absl/strings/str_replace.h"
#include "lib/server/config/settings_text.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace server = storpool::server;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  server::FileSettings settings;
  if (!server::AddSettings(text, "settings", "host", settings).ok()) return 0;
  std::string plain = "[host]\n";
  for (const auto& [key, value] : settings.values) {
    // Such keys mean something else where a line begins with them.
    if (key[0] == '[' || key[0] == '#' || key[0] == ';' || key.starts_with("export")) return 0;
    plain += key + "='" + absl::StrReplaceAll(value, {{"'", "'\\''"}}) + "'\n";
  }
  server::FileSettings again;
  if (!server::AddSettings(plain, "settings", "host", again).ok() ||
      again.values != settings.values) {
    std::abort();
  }
  return 0;
}
