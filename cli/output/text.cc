#include "cli/output/text.h"

#include <wchar.h>

#include <bit>
#include <cstdint>

#include "absl/strings/str_cat.h"

namespace storpool::cli {
namespace {

// Decodes the character at `at`, and moves `at` past it.
uint32_t TakeCharacter(std::string_view text, size_t& at) {
  const auto first = static_cast<uint8_t>(text[at++]);
  int bytes = std::countl_one(first);
  uint32_t character = first & (0xffu >> bytes);
  for (; bytes > 1 && at < text.size() && (text[at] & 0xc0) == 0x80; --bytes) {
    character = character << 6 | (static_cast<uint8_t>(text[at++]) & 0x3fu);
  }
  return character;
}

size_t ColumnsOfCharacter(uint32_t character) {
  const int columns = wcwidth(static_cast<wchar_t>(character));
  return columns < 0 ? 1 : static_cast<size_t>(columns);
}

// C0 and C1 controls; line separators and bidirectional overrides; bidirectional isolates.
bool IsControl(uint32_t c) {
  return c < 0x20 || (c >= 0x7f && c <= 0x9f) || (c >= 0x2028 && c <= 0x202e) ||
         (c >= 0x2066 && c <= 0x2069);
}

}  // namespace

bool IsUtf8(std::string_view text) {
  for (size_t at = 0; at < text.size();) {
    const size_t begin = at;
    const int announced = std::countl_one(static_cast<uint8_t>(text[at]));
    const uint32_t c = TakeCharacter(text, at);
    if (announced == 0) continue;
    const int needed = c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
    if (announced != needed || at - begin != static_cast<size_t>(needed)) return false;
    if (c < 0x80 || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff)) return false;
  }
  return true;
}

size_t Columns(std::string_view text) {
  size_t columns = 0;
  for (size_t at = 0; at < text.size();) columns += ColumnsOfCharacter(TakeCharacter(text, at));
  return columns;
}

size_t BytesOf(std::string_view text, size_t columns) {
  for (size_t at = 0, used = 0; at < text.size();) {
    const size_t begin = at;
    used += ColumnsOfCharacter(TakeCharacter(text, at));
    if (used > columns && begin > 0) return begin;
  }
  return text.size();
}

std::string QuotedIfNeeded(std::string_view text) {
  std::string escaped;
  for (size_t at = 0; at < text.size();) {
    const size_t begin = at;
    const uint32_t character = TakeCharacter(text, at);
    if (character == '\n') {
      escaped += "\\n";
    } else if (IsControl(character)) {
      absl::StrAppend(&escaped, "\\u", absl::Hex(character, absl::kZeroPad4));
    } else {
      if (character == '"' || character == '\\') escaped += '\\';
      escaped += text.substr(begin, at - begin);
    }
  }
  return escaped.find_first_of(" \\") == std::string::npos ? escaped : '"' + escaped + '"';
}

}  // namespace storpool::cli
