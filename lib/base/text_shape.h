// Tells repeats of a log line or an alarm from other ones. Pure.
//
// Invariant: texts about different disks, nodes, clients or named objects have different shapes.
#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

namespace storpool {

// The text with "#" for each word that is a count, an offset, a version or an address.
inline std::string ShapeOf(std::string_view text) {
  constexpr std::array<std::string_view, 9> kBeforeIds = {
      "disk", "disks", "node", "nodes", "client", "clients", "host", "volume", "snapshot"};
  constexpr std::string_view kDigits = "0123456789";
  std::string shape;
  bool is_id = false;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    const bool is_number = word.find_first_of(kDigits) != word.npos &&
                           (word.find_first_not_of("0123456789.,:;/()%-=") == word.npos ||
                            word.find("]:") != word.npos);
    shape.append(is_number && !is_id ? "#" : word).push_back(' ');
    is_id = std::ranges::count(kBeforeIds, word) > 0 || (is_id && (is_number || word == "and"));
  }
  return shape;
}

}  // namespace storpool
