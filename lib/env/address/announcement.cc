#include "lib/env/address/announcement.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env {
namespace {

constexpr int kHopsOfNeighbours = 255;  // else it came from beyond the network, and is dropped

using Hardware = std::array<uint8_t, ETH_ALEN>;

absl::Status ErrorOf(int error, const InterfaceAddress& address) {
  const std::string what = absl::StrCat("cannot announce by ",
                                        address.family() == AF_INET ? "ARP" : "neighbor discovery",
                                        " that ", address.Host(), " has moved here");
  if (error == EPERM) {
    return absl::PermissionDeniedError(absl::StrCat(
        what, ": give this process the capability CAP_NET_RAW, as the systemd unit does"));
  }
  return absl::ErrnoToStatus(error, what);
}

absl::StatusOr<Hardware> HardwareOf(int socket, int interface, const InterfaceAddress& address) {
  ifreq request = {};
  if (if_indextoname(static_cast<unsigned>(interface), request.ifr_name) == nullptr ||
      ioctl(socket, SIOCGIFHWADDR, &request) != 0) {
    return ErrorOf(errno, address);
  }
  if (request.ifr_hwaddr.sa_family != ARPHRD_ETHER) {
    return absl::UnimplementedError(
        absl::StrCat(request.ifr_name,
                     " is not an Ethernet interface: other hosts must discover on their own that ",
                     address.Host(), " has moved here, which may take minutes"));
  }
  Hardware hardware;
  std::memcpy(hardware.data(), request.ifr_hwaddr.sa_data, hardware.size());
  return hardware;
}

template <class Peer>
absl::Status Send(int socket, std::string_view bytes, const Peer& to,
                  const InterfaceAddress& address) {
  const ssize_t sent = sendto(socket, bytes.data(), bytes.size(), MSG_DONTWAIT,
                              reinterpret_cast<const sockaddr*>(&to), sizeof to);
  return sent < 0 ? ErrorOf(errno, address) : absl::OkStatus();
}

// An ARP request for the address, to everybody: from itself, or as a probe from none.
absl::Status AskByArp(const Descriptor& packets, const InterfaceAddress& address, int interface,
                      bool is_probe) {
  const absl::StatusOr<Hardware> hardware = HardwareOf(packets.fd(), interface, address);
  if (!hardware.ok()) return hardware.status();
  ether_arp arp = {};
  arp.arp_hrd = htons(ARPHRD_ETHER);
  arp.arp_pro = htons(ETHERTYPE_IP);
  arp.arp_hln = ETH_ALEN;
  arp.arp_pln = static_cast<uint8_t>(address.bytes.size());
  arp.arp_op = htons(ARPOP_REQUEST);
  std::memcpy(arp.arp_sha, hardware->data(), hardware->size());
  if (!is_probe) std::memcpy(arp.arp_spa, address.bytes.data(), sizeof arp.arp_spa);
  std::memcpy(arp.arp_tpa, address.bytes.data(), sizeof arp.arp_tpa);
  sockaddr_ll everybody = {};
  everybody.sll_family = AF_PACKET;
  everybody.sll_protocol = htons(ETHERTYPE_ARP);
  everybody.sll_ifindex = interface;
  everybody.sll_halen = ETH_ALEN;
  std::memset(everybody.sll_addr, 0xff, ETH_ALEN);
  return Send(packets.fd(), {reinterpret_cast<const char*>(&arp), sizeof arp}, everybody, address);
}

absl::Status AnnounceByArp(const InterfaceAddress& address, int interface) {
  const Descriptor packets(socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return packets.fd() < 0 ? ErrorOf(errno, address) : AskByArp(packets, address, interface, false);
}

std::string MacText(const uint8_t* at) {
  return absl::StrFormat("%02x:%02x:%02x:%02x:%02x:%02x", at[0], at[1], at[2], at[3], at[4], at[5]);
}

// A neighbour solicitation or advertisement with a link-layer address (RFC 4861, 4.3 and 4.4).
struct NeighbourMessage {
  nd_neighbor_advert head = {};                             // A solicitation has the same layout.
  nd_opt_hdr option = {.nd_opt_type = 0, .nd_opt_len = 1};  // in units of 8 bytes
  Hardware hardware = {};
};
static_assert(sizeof(NeighbourMessage) == sizeof(nd_neighbor_advert) + 8);

// Advertises the address to all neighbours, or asks whoever has it. The kernel adds the checksum.
absl::Status SendToNeighbours(const Descriptor& icmp, const InterfaceAddress& address,
                              int interface, bool is_probe) {
  const absl::StatusOr<Hardware> hardware = HardwareOf(icmp.fd(), interface, address);
  if (!hardware.ok()) return hardware.status();
  // Without loopback, because an earlier process may have left the address on this interface.
  const int off = 0;
  if (setsockopt(icmp.fd(), IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &kHopsOfNeighbours, sizeof(int)) ||
      setsockopt(icmp.fd(), IPPROTO_IPV6, IPV6_MULTICAST_LOOP, &off, sizeof off)) {
    return ErrorOf(errno, address);
  }
  NeighbourMessage message;
  message.head.nd_na_type = is_probe ? ND_NEIGHBOR_SOLICIT : ND_NEIGHBOR_ADVERT;
  message.head.nd_na_flags_reserved = is_probe ? 0 : ND_NA_FLAG_OVERRIDE;
  std::memcpy(&message.head.nd_na_target, address.bytes.data(), sizeof(in6_addr));
  message.option.nd_opt_type = is_probe ? ND_OPT_SOURCE_LINKADDR : ND_OPT_TARGET_LINKADDR;
  message.hardware = *hardware;
  sockaddr_in6 group = {};
  group.sin6_family = AF_INET6;
  group.sin6_scope_id = static_cast<uint32_t>(interface);
  inet_pton(AF_INET6, is_probe ? "ff02::1:ff00:0" : "ff02::1", &group.sin6_addr);
  // The solicited-node group ends with the last three bytes of the address.
  if (is_probe) std::memcpy(&group.sin6_addr.s6_addr[13], &address.bytes[13], 3);
  return Send(icmp.fd(), {reinterpret_cast<const char*>(&message), sizeof message}, group, address);
}

absl::Status AnnounceByAdvertisement(const InterfaceAddress& address, int interface) {
  const Descriptor icmp(socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6));
  sockaddr_in6 own = {};
  own.sin6_family = AF_INET6;
  std::memcpy(&own.sin6_addr, address.bytes.data(), sizeof own.sin6_addr);
  if (icmp.fd() < 0 || bind(icmp.fd(), reinterpret_cast<const sockaddr*>(&own), sizeof own) != 0) {
    return ErrorOf(errno, address);
  }
  return SendToNeighbours(icmp, address, interface, false);
}

// These two read what has arrived, and return the MAC of a machine that claims the address.
std::optional<std::string> FindOwnerByArp(int packets, const InterfaceAddress& address) {
  ether_arp arp = {};
  while (recv(packets, &arp, sizeof arp, MSG_DONTWAIT) > 0) {
    if (std::memcmp(arp.arp_spa, address.bytes.data(), sizeof arp.arp_spa) == 0)
      return MacText(arp.arp_sha);
  }
  return std::nullopt;
}

std::optional<std::string> FindOwnerByAdvertisement(int icmp, const InterfaceAddress& address) {
  for (NeighbourMessage message; recv(icmp, &message, sizeof message, MSG_DONTWAIT) > 0;
       message = {}) {
    if (message.head.nd_na_type != ND_NEIGHBOR_ADVERT ||
        std::memcmp(&message.head.nd_na_target, address.bytes.data(), sizeof(in6_addr)) != 0) {
      continue;
    }
    const bool has_mac = message.option.nd_opt_type == ND_OPT_TARGET_LINKADDR;
    return has_mac ? MacText(message.hardware.data()) : "MAC unknown";
  }
  return std::nullopt;
}

}  // namespace

absl::Status AnnounceAddress(const InterfaceAddress& address, int interface) {
  return address.family() == AF_INET ? AnnounceByArp(address, interface)
                                     : AnnounceByAdvertisement(address, interface);
}

absl::Status ProbeAddress(const InterfaceAddress& address, int interface) {
  const bool by_arp = address.family() == AF_INET;
  const Descriptor packets(by_arp
                               ? socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, htons(ETHERTYPE_ARP))
                               : socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6));
  if (packets.fd() < 0) return ErrorOf(errno, address);
  for (int probes = 0; probes < 3; ++probes) {
    const absl::Status asked = by_arp ? AskByArp(packets, address, interface, true)
                                      : SendToNeighbours(packets, address, interface, true);
    if (!asked.ok()) return absl::IsUnimplemented(asked) ? absl::OkStatus() : asked;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    const std::optional<std::string> owner = by_arp
                                                 ? FindOwnerByArp(packets.fd(), address)
                                                 : FindOwnerByAdvertisement(packets.fd(), address);
    if (!owner) continue;
    return absl::AlreadyExistsError(absl::StrCat("another machine, ", *owner, ", has ",
                                                 address.Host(), ": choose an unused address"));
  }
  return absl::OkStatus();
}

std::string MacOf(int interface) {
  const Descriptor any(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const absl::StatusOr<Hardware> hardware =
      HardwareOf(any.fd(), interface, {std::string(4, '\0'), 1, ""});
  return hardware.ok() ? MacText(hardware->data()) : "";
}

}  // namespace storpool::env
