// IPv4 addresses and networks, as settings name them. Each has one spelling, so texts compare.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace storpool::model {

// "10.0.0.9", without zeroes in front, which others read as octal.
std::optional<uint32_t> ParseIpv4(const std::string& text);

struct Ipv4Network {
  std::string ip;  // any of it
  uint32_t prefix_bits = 0;

  // "10.0.0.9/24".
  static std::optional<Ipv4Network> Parse(const std::string& text);
  bool Has(const std::string& address) const;
};

}  // namespace storpool::model
