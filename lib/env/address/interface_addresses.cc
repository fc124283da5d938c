#include "lib/env/address/interface_addresses.h"

#include <linux/if_addr.h>
#include <linux/rtnetlink.h>
#include <net/if.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/env/address/address_steps.h"
#include "lib/env/posix/netlink.h"

namespace storpool::env {
namespace {

constexpr auto kLifetimeSeconds = static_cast<uint32_t>(kAddressLifetime.millis() / 1000);

struct Found {
  int interface = 0;
  uint8_t prefix_bits = 0;
  std::string own, network;  // bytes; they differ on a link between two machines
  bool lasts = true;         // longer than ours do
};

std::string NameOf(int interface) {
  std::array<char, IF_NAMESIZE> name = {};
  if (if_indextoname(static_cast<unsigned>(interface), name.data()) != nullptr) return name.data();
  return absl::StrCat("interface ", interface);
}

bool HasPrefix(const std::string& bytes, const std::string& network, uint8_t prefix_bits) {
  const size_t whole = prefix_bits / 8u, rest = prefix_bits % 8u;
  if (bytes.size() != network.size() || prefix_bits > 8 * bytes.size()) return false;
  if (bytes.compare(0, whole, network, 0, whole) != 0) return false;
  return rest == 0 || ((bytes[whole] ^ network[whole]) & 0xff) >> (8 - rest) == 0;
}

absl::Status ErrorOf(int error, const InterfaceAddress& address, const std::string& what) {
  if (error == EPERM) {
    return absl::PermissionDeniedError(
        absl::StrCat(what, " ", address.ToString(),
                     ": this process may not change addresses; give it the capability "
                     "CAP_NET_ADMIN, as the systemd unit does"));
  }
  return absl::ErrnoToStatus(error, absl::StrCat(what, " ", address.ToString()));
}

std::optional<Found> Read(std::string_view answer) {
  ifaddrmsg header = {};
  if (!Load(answer, &header)) return std::nullopt;
  const std::string_view attributes = Behind(answer, NLMSG_ALIGN(sizeof header));
  const std::string_view network = FindAttribute(attributes, IFA_ADDRESS);
  const std::string_view own = FindAttribute(attributes, IFA_LOCAL);
  ifa_cacheinfo times = {};
  const bool has_times = Load(FindAttribute(attributes, IFA_CACHEINFO), &times);
  return Found{.interface = static_cast<int>(header.ifa_index),
               .prefix_bits = header.ifa_prefixlen,
               .own = std::string(own.empty() ? network : own),
               .network = std::string(network),
               .lasts = !has_times || times.ifa_valid > kLifetimeSeconds};
}

absl::StatusOr<std::vector<Found>> List(const InterfaceAddress& address) {
  ifaddrmsg header = {};
  header.ifa_family = static_cast<uint8_t>(address.family());
  std::vector<Found> all;
  const int error =
      AskKernel(NETLINK_ROUTE, {RTM_GETADDR, NLM_F_DUMP, header}, [&all](std::string_view answer) {
        if (auto found = Read(answer)) all.push_back(*std::move(found));
      });
  if (error != 0) return ErrorOf(error, address, "cannot look for");
  return all;
}

absl::Status CheckOurs(const std::vector<Found>& all, const InterfaceAddress& address) {
  const auto foreign = std::ranges::find_if(
      all, [&](const Found& found) { return found.own == address.bytes && found.lasts; });
  if (foreign == all.end()) return absl::OkStatus();
  return absl::AlreadyExistsError(absl::StrCat(address.Host(), " was put on ",
                                               NameOf(foreign->interface),
                                               " by the configuration of this machine: a floating "
                                               "address must not be configured on any host"));
}

// The interface where the address belongs: the one with the smallest network that it is in.
const Found* FindNetwork(const std::vector<Found>& all, const InterfaceAddress& address,
                         int interface) {
  const Found* best = nullptr;
  for (const Found& found : all) {
    if (interface != 0 && found.interface != interface) continue;
    if (found.own == address.bytes) continue;
    if (!HasPrefix(address.bytes, found.network, found.prefix_bits)) continue;
    if (best == nullptr || found.prefix_bits > best->prefix_bits) best = &found;
  }
  return best;
}

int Change(uint16_t type, uint16_t flags, const InterfaceAddress& address, int interface,
           uint32_t address_flags) {
  ifaddrmsg header = {};
  header.ifa_family = static_cast<uint8_t>(address.family());
  header.ifa_prefixlen = address.prefix_bits;
  header.ifa_index = static_cast<uint32_t>(interface);
  NetlinkRequest request(type, static_cast<uint16_t>(NLM_F_ACK | flags), header);
  request.AddBytes(IFA_LOCAL, address.bytes);
  request.AddBytes(IFA_ADDRESS, address.bytes);
  if (type == RTM_NEWADDR) {
    // Never preferred: connections from this machine come from its own address.
    const ifa_cacheinfo times = {
        .ifa_prefered = 0, .ifa_valid = kLifetimeSeconds, .cstamp = 0, .tstamp = 0};
    request.AddBytes(IFA_CACHEINFO, {reinterpret_cast<const char*>(&times), sizeof times});
    request.Add(IFA_FLAGS, address_flags);
  }
  return AskKernel(NETLINK_ROUTE, request, [](std::string_view) {});
}

}  // namespace

absl::StatusOr<int> HoldAddress(const InterfaceAddress& address) {
  const absl::StatusOr<std::vector<Found>> all = List(address);
  if (!all.ok()) return all.status();
  if (absl::Status s = CheckOurs(*all, address); !s.ok()) return s;
  int interface = 0;
  if (!address.interface.empty()) {
    interface = static_cast<int>(if_nametoindex(address.interface.c_str()));
    if (interface == 0) {
      return absl::NotFoundError(absl::StrCat("there is no interface ", address.interface, " for ",
                                              address.ToString(), ": 'ip link' shows their names"));
    }
  }
  const Found* const network = FindNetwork(*all, address, interface);
  if (network == nullptr && interface == 0) {
    return absl::NotFoundError(absl::StrCat(
        "no interface of this machine has a network with ", address.Host(),
        ": give it an address there, or name the interface, ", address.ToString(), "@INTERFACE"));
  }
  if (interface == 0) interface = network->interface;
  // The address may come from a machine that stands still and would object. The route to a network
  // that is there already stays as it is: with that of ours it would end.
  const uint32_t flags = IFA_F_NODAD | (network == nullptr ? 0u : IFA_F_NOPREFIXROUTE);
  const int error = Change(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, address, interface, flags);
  if (error != 0) {
    return ErrorOf(error, address, absl::StrCat("cannot give ", NameOf(interface), " the address"));
  }
  return interface;
}

absl::Status ReleaseAddress(const InterfaceAddress& address) {
  const absl::StatusOr<std::vector<Found>> all = List(address);
  if (!all.ok()) return all.status();
  if (absl::Status s = CheckOurs(*all, address); !s.ok()) return s;
  for (const Found& found : *all) {
    if (found.own != address.bytes) continue;
    InterfaceAddress there = address;
    there.prefix_bits = found.prefix_bits;
    const int error = Change(RTM_DELADDR, 0, there, found.interface, 0);
    if (error != 0 && error != EADDRNOTAVAIL) {  // it may have ended by itself
      return ErrorOf(error, address, absl::StrCat("cannot take from ", NameOf(found.interface)));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<AddressHome> FindHome(const InterfaceAddress& address) {
  const absl::StatusOr<std::vector<Found>> all = List(address);
  if (!all.ok()) return all.status();
  const auto own = std::ranges::find(*all, address.bytes, &Found::own);
  if (own != all->end()) return AddressHome{own->interface, NameOf(own->interface), own->lasts};
  if (const Found* const network = FindNetwork(*all, address, 0)) {
    return AddressHome{network->interface, NameOf(network->interface)};
  }
  return absl::NotFoundError(absl::StrCat("no interface of this machine has a network with ",
                                          address.Host(), ": give it an address there"));
}

}  // namespace storpool::env
