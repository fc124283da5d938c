// UTF-8 text on a terminal: how wide it is, and how to show text that users have chosen.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace storpool::cli {

bool IsUtf8(std::string_view text);

// Terminal columns, by the locale; one for each character that the locale does not know.
size_t Columns(std::string_view text);

// The length of the longest prefix that fits into `columns`, but at least one character.
size_t BytesOf(std::string_view text, size_t columns);

// Unchanged if it is one plain word. Otherwise a JSON string, in which the characters that control
// a terminal or the writing direction are escaped.
std::string QuotedIfNeeded(std::string_view text);

}  // namespace storpool::cli
