#include "lib/model/ipv4.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"

namespace storpool::model {
namespace {

std::optional<uint32_t> PlainNumber(const std::string& text, uint32_t max) {
  uint32_t number = 0;
  const bool is_one =
      absl::SimpleAtoi(text, &number) && number <= max && std::to_string(number) == text;
  return is_one ? std::optional(number) : std::nullopt;
}

}  // namespace

std::optional<uint32_t> ParseIpv4(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, '.');
  if (parts.size() != 4) return std::nullopt;
  uint32_t address = 0;
  for (const std::string& part : parts) {
    const std::optional<uint32_t> byte = PlainNumber(part, UINT8_MAX);
    if (!byte) return std::nullopt;
    address = address << 8 | *byte;
  }
  return address;
}

std::optional<Ipv4Network> Ipv4Network::Parse(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, '/');
  if (parts.size() != 2 || !ParseIpv4(parts[0])) return std::nullopt;
  const std::optional<uint32_t> bits = PlainNumber(parts[1], 32);
  if (!bits) return std::nullopt;
  return Ipv4Network{parts[0], *bits};
}

bool Ipv4Network::Has(const std::string& address) const {
  const std::optional<uint32_t> own = ParseIpv4(ip), other = ParseIpv4(address);
  return own && other && prefix_bits <= 32 && uint64_t{*own ^ *other} >> (32 - prefix_bits) == 0;
}

}  // namespace storpool::model
