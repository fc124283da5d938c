// IPv4 and IPv6 addresses and networks, as settings name them.
//
// Invariant: the texts that come from here have one spelling per address, so they can be compared.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace storpool::model {

// The address as settings store it: "10.0.0.9", or "fd00::9" in the form of RFC 5952. Rejects IPv4
// with leading zeroes, which other programs read as octal, and IPv6 with a zone or a dotted part.
std::optional<std::string> CanonicalIp(const std::string& text);

inline bool IsIpv6(const std::string& ip) { return ip.find(':') != std::string::npos; }

// "10.0.0.9:3260", "[fd00::9]:3260".
std::string JoinIpPort(const std::string& ip, uint32_t port);

struct IpNetwork {
  std::string ip;  // any address in it
  uint32_t prefix_bits = 0;

  // "10.0.0.9/24", "fd00::9/64".
  static std::optional<IpNetwork> Parse(const std::string& text);
  std::string ToString() const;

  // False for an address of the other family.
  bool Has(const std::string& address) const;
  // Whether `ip` stands for the network itself or, in IPv4, for its broadcast.
  bool IsWholeNetwork() const;
  // Whether `ip` is an IPv6 address that is link-local, multicast, or reserved (such as loopback).
  bool IsSpecialIpv6() const;
};

}  // namespace storpool::model
