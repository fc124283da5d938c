#include "lib/env/address/interface_address.h"

#include <arpa/inet.h>
#include <sys/socket.h>

#include <array>
#include <charconv>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace storpool::env {

absl::StatusOr<InterfaceAddress> InterfaceAddress::Parse(std::string_view text) {
  const absl::Status refusal = absl::InvalidArgumentError(
      absl::StrCat("\"", std::string(text),
                   "\" is not an address with a prefix length: write ADDRESS/BITS or "
                   "ADDRESS/BITS@INTERFACE, such as 10.0.0.9/24"));
  InterfaceAddress address;
  const size_t at = text.find('@');
  if (at != std::string_view::npos) {
    address.interface = text.substr(at + 1);
    if (address.interface.empty()) return refusal;
  }
  const std::string_view network = text.substr(0, at);
  const size_t slash = network.find('/');
  if (slash == std::string_view::npos) return refusal;
  const std::string host(network.substr(0, slash));
  std::array<char, sizeof(in6_addr)> bytes = {};
  if (inet_pton(AF_INET, host.c_str(), bytes.data()) == 1) {
    address.bytes.assign(bytes.data(), sizeof(in_addr));
  } else if (inet_pton(AF_INET6, host.c_str(), bytes.data()) == 1) {
    address.bytes.assign(bytes.data(), sizeof(in6_addr));
  } else {
    return refusal;
  }
  const char* const end = network.data() + network.size();
  const auto read = std::from_chars(network.data() + slash + 1, end, address.prefix_bits);
  const bool is_number = read.ec == std::errc() && read.ptr == end;
  if (!is_number || address.prefix_bits == 0 || address.prefix_bits > 8 * address.bytes.size()) {
    return refusal;
  }
  return address;
}

int InterfaceAddress::family() const {
  return bytes.size() == sizeof(in_addr) ? AF_INET : AF_INET6;
}

std::string InterfaceAddress::Host() const {
  std::array<char, INET6_ADDRSTRLEN> text = {};
  inet_ntop(family(), bytes.data(), text.data(), text.size());
  return text.data();
}

std::string InterfaceAddress::ToString() const { return absl::StrCat(Host(), "/", prefix_bits); }

std::string InterfaceAddress::WithPort(std::string_view port) const {
  const std::string host = family() == AF_INET ? Host() : absl::StrCat("[", Host(), "]");
  return absl::StrCat(host, ":", std::string(port));
}

}  // namespace storpool::env
