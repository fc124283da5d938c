#include "lib/base/secret_text.h"

#include <algorithm>

namespace storpool {
namespace {

// Keys have 64. Digests that identify things are shorter.
constexpr size_t kKeyDigitsMin = 48;
constexpr size_t kUrlBytesMax = 512;  // that are searched, which keeps the time linear
constexpr std::string_view kTokenPrefixes[] = {
    "sptoken_", "spproject_", "sphost_", "spmember_", "spjoin_",
};
constexpr std::string_view kEndsOfWord = " \t\n\"',;";

// The bytes at the start of a text: some that stay, then some that are hidden.
struct Span {
  size_t kept = 0;
  size_t hidden = 0;
};

Span UpTo(std::string_view text, size_t kept, size_t end) {
  return {kept, std::min(end, text.size()) - kept};
}

Span SpanAtStart(std::string_view text) {
  for (const std::string_view prefix : kTokenPrefixes) {
    if (text.starts_with(prefix)) return UpTo(text, prefix.size(), text.find_first_of(kEndsOfWord));
  }
  if (constexpr std::string_view kRequest = "\"request\":"; text.starts_with(kRequest)) {
    return UpTo(text, kRequest.size(), text.find('\n'));
  }
  if (text.starts_with("-----BEGIN")) return UpTo(text, 0, text.find("-----END"));
  if (constexpr std::string_view kScheme = "://"; text.starts_with(kScheme)) {
    const std::string_view url = text.substr(0, kUrlBytesMax);
    const size_t at = url.substr(0, url.find_first_of(kEndsOfWord)).rfind('@');
    return at == std::string_view::npos ? Span{kScheme.size()} : UpTo(text, kScheme.size(), at);
  }
  const size_t digits = std::min(text.find_first_not_of("0123456789abcdefABCDEF"), text.size());
  return digits >= kKeyDigitsMin ? Span{0, digits} : Span{1};
}

}  // namespace

std::string WithoutSecrets(std::string_view text) {
  std::string shown;
  while (!text.empty()) {
    const Span span = SpanAtStart(text);
    shown.append(text.substr(0, span.kept));
    if (span.hidden > 0) shown.append("[hidden]");
    text.remove_prefix(span.kept + span.hidden);
  }
  return shown;
}

}  // namespace storpool
