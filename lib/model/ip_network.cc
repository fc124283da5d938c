#include "lib/model/ip_network.h"

#include <algorithm>
#include <span>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace storpool::model {
namespace {

// An address in groups of 16 bits: two for IPv4, eight for IPv6.
using IpGroups = std::vector<uint32_t>;
constexpr size_t kIpGroupBits = 16, kIpv6Groups = 8;

std::optional<uint32_t> PlainNumber(const std::string& text, uint32_t max) {
  uint32_t number = 0;
  const bool is_one =
      absl::SimpleAtoi(text, &number) && number <= max && std::to_string(number) == text;
  return is_one ? std::optional(number) : std::nullopt;
}

std::optional<IpGroups> ParseIpv4(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, '.');
  if (parts.size() != 4) return std::nullopt;
  IpGroups groups(2);
  for (size_t i = 0; i < parts.size(); ++i) {
    const std::optional<uint32_t> byte = PlainNumber(parts[i], UINT8_MAX);
    if (!byte) return std::nullopt;
    groups[i / 2] = groups[i / 2] << 8 | *byte;
  }
  return groups;
}

// "fd00:0:9", or "".
std::optional<IpGroups> ParseHexGroups(const std::string& text) {
  IpGroups groups;
  if (text.empty()) return groups;
  for (const absl::string_view part : absl::StrSplit(text, ':')) {
    if (part.size() > 4 || !std::ranges::all_of(part, absl::ascii_isxdigit) ||
        !absl::SimpleHexAtoi(part, &groups.emplace_back())) {
      return std::nullopt;
    }
  }
  return groups;
}

std::optional<IpGroups> ParseIpv6(const std::string& text) {
  const size_t gap = text.find("::");
  std::optional<IpGroups> groups = ParseHexGroups(text.substr(0, gap));
  if (!groups) return std::nullopt;
  if (gap == std::string::npos) return groups->size() == kIpv6Groups ? groups : std::nullopt;
  const std::optional<IpGroups> tail = ParseHexGroups(text.substr(gap + 2));
  if (!tail || groups->size() + tail->size() >= kIpv6Groups) return std::nullopt;
  groups->resize(kIpv6Groups - tail->size());
  groups->insert(groups->end(), tail->begin(), tail->end());
  return groups;
}

// Empty if the text is not an address.
IpGroups GroupsOfIp(const std::string& text) {
  return (IsIpv6(text) ? ParseIpv6(text) : ParseIpv4(text)).value_or(IpGroups());
}

std::vector<bool> BitsOfIp(const std::string& text) {
  std::vector<bool> bits;
  for (const uint32_t group : GroupsOfIp(text)) {
    for (size_t bit = kIpGroupBits; bit-- > 0;) bits.push_back((group >> bit & 1) != 0);
  }
  return bits;
}

std::string JoinHexGroups(std::span<const uint32_t> groups) {
  return absl::StrJoin(groups, ":", [](std::string* out, uint32_t group) {
    absl::StrAppend(out, absl::Hex(group));
  });
}

// "::" replaces the longest run of two or more zeroes; of equal runs, the first.
std::string FormatIpv6(std::span<const uint32_t> groups) {
  size_t longest = 0, end = 0;
  for (size_t i = 0, run = 0; i < groups.size(); ++i) {
    run = groups[i] == 0 ? run + 1 : 0;
    if (run <= longest) continue;
    longest = run;
    end = i + 1;
  }
  if (longest < 2) return JoinHexGroups(groups);
  return absl::StrCat(JoinHexGroups(groups.first(end - longest)),
                      "::", JoinHexGroups(groups.subspan(end)));
}

}  // namespace

std::optional<std::string> CanonicalIp(const std::string& text) {
  const IpGroups groups = GroupsOfIp(text);
  if (groups.empty()) return std::nullopt;
  return IsIpv6(text) ? FormatIpv6(groups) : text;
}

std::string JoinIpPort(const std::string& ip, uint32_t port) {
  return IsIpv6(ip) ? absl::StrCat("[", ip, "]:", port) : absl::StrCat(ip, ":", port);
}

std::optional<IpNetwork> IpNetwork::Parse(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, '/');
  if (parts.size() != 2) return std::nullopt;
  const std::optional<std::string> address = CanonicalIp(parts[0]);
  const std::optional<uint32_t> bits = PlainNumber(parts[1], IsIpv6(parts[0]) ? 128 : 32);
  if (!address || !bits) return std::nullopt;
  return IpNetwork{*address, *bits};
}

std::string IpNetwork::ToString() const { return absl::StrCat(ip, "/", prefix_bits); }

bool IpNetwork::Has(const std::string& address) const {
  const std::vector<bool> own = BitsOfIp(ip), other = BitsOfIp(address);
  return !own.empty() && own.size() == other.size() && prefix_bits <= own.size() &&
         std::equal(own.begin(), own.begin() + prefix_bits, other.begin());
}

bool IpNetwork::IsWholeNetwork() const {
  const std::vector<bool> bits = BitsOfIp(ip);
  if (prefix_bits >= bits.size()) return true;
  const auto ones = static_cast<size_t>(std::count(bits.begin() + prefix_bits, bits.end(), true));
  return ones == 0 || (!IsIpv6(ip) && ones == bits.size() - prefix_bits);
}

bool IpNetwork::IsSpecialIpv6() const {
  return IpNetwork{"::", 8}.Has(ip) || IpNetwork{"fe80::", 10}.Has(ip) ||
         IpNetwork{"ff00::", 8}.Has(ip);
}

}  // namespace storpool::model
