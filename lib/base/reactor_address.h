// Addresses of the reactors of a node. They share one port: "10.0.0.2:7481#3" is reactor 3, and the
// plain address is reactor 0. Every env::Network can connect to both forms.
#pragma once

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

namespace storpool {

inline constexpr uint32_t kNodeReactorsMax = 16;

struct ReactorAddress {
  std::string_view node;
  uint32_t reactor = 0;

  // The result points into `text`. A suffix that names no valid reactor stays part of `node`.
  static ReactorAddress Parse(std::string_view text) {
    const size_t mark = text.rfind('#');
    if (mark == std::string_view::npos || text.starts_with("unix:")) return {text};
    uint32_t index = 0;
    const char* end = text.data() + text.size();
    const bool is_number = std::from_chars(text.data() + mark + 1, end, index).ptr == end;
    if (!is_number || index == 0 || index >= kNodeReactorsMax) return {text};
    return {text.substr(0, mark), index};
  }

  std::string ToString() const {
    std::string text(node);
    if (reactor != 0) text.append("#").append(std::to_string(reactor));
    return text;
  }
};

}  // namespace storpool
