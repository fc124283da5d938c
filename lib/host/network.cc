#include "lib/host/network.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <fstream>
#include <sstream>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/socket_address.h"
#include "lib/remedy/refusal.h"
#include "lib/server/membership/port_probe.h"

namespace storpool::host {
namespace {

constexpr int64_t kRestartMs = 8000, kGrowthMs = 60'000;
constexpr std::chrono::milliseconds kProbePause{500};

std::string DefaultRouteInterface() {
  std::ifstream routes("/proc/net/route");
  for (std::string line; std::getline(routes, line);) {
    std::string interface, destination;
    std::istringstream(line) >> interface >> destination;
    if (destination == "00000000") return interface;
  }
  return "";
}

// Those that other hosts could reach. An empty `interface` stands for all.
std::vector<std::string> PublicAddresses(int family, const std::string& interface) {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return {};
  const absl::Cleanup free_list = [list] { freeifaddrs(list); };
  std::vector<std::string> found;
  for (const ifaddrs* one = list; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr || one->ifa_addr->sa_family != family ||
        (one->ifa_flags & IFF_UP) == 0 || (!interface.empty() && interface != one->ifa_name)) {
      continue;
    }
    env::SocketAddress address;
    address.size_bytes = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    std::memcpy(&address.storage, one->ifa_addr, address.size_bytes);
    const std::string ip = env::HostOf(address.ToString());
    if (IsLoopbackIp(ip) || ip.starts_with("169.254.") || ip.starts_with("fe80:")) continue;
    found.push_back(ip);
  }
  return found;
}

// Connecting a datagram socket only asks the routing table. Empty if there is no route.
std::string SourceAddressFor(const std::string& peer) {
  const absl::StatusOr<env::SocketAddress> to = env::SocketAddress::Parse(peer);
  if (!to.ok()) return "";
  const env::Descriptor probe(socket(to->storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (probe.fd() < 0 || connect(probe.fd(), to->raw(), to->size_bytes) != 0) return "";
  return env::HostOf(env::SocketAddress::Local(probe.fd()).ToString());
}

std::vector<std::string> PortsOfCluster(const ServiceListAnswer& services,
                                        const MetadataStatusAnswer& metadata, bool needs_etcd) {
  std::vector<std::string> addresses;
  for (const Service& service : services.services()) {
    if (service.up() && service.kind() == "server") addresses.push_back(service.address());
  }
  for (const MetadataStatusAnswer::Daemon& daemon : metadata.daemons()) {
    if (daemon.runs()) addresses.push_back(daemon.address());
  }
  for (const MetadataStatusAnswer::EtcdMember& member : metadata.etcd()) {
    const std::string& address = member.address();
    int port = 0;
    if (needs_etcd && member.answers() &&
        absl::SimpleAtoi(address.substr(address.rfind(':') + 1), &port)) {
      addresses.insert(addresses.end(), {address, Endpoint(env::HostOf(address), port + 1)});
    }
  }
  return addresses;
}

}  // namespace

std::string Endpoint(const std::string& ip, int port) {
  return absl::StrCat(ip.find(':') == std::string::npos ? ip : "[" + ip + "]", ":", port);
}

bool IsLoopbackIp(const std::string& ip) { return ip.starts_with("127.") || ip == "::1"; }

absl::StatusOr<std::string> ChooseAddress(const std::string& given, const std::string& peer) {
  if (!given.empty()) {
    if (env::IsIpAddress(given) && given != "0.0.0.0" && given != "::" &&
        OccupyPorts({Endpoint(given, 0)}).ok()) {
      return given;
    }
    return absl::InvalidArgumentError(
        absl::StrCat(given, " is not an IP address of this host; use one of ",
                     absl::StrJoin(env::AddressesHere(), ", ")));
  }
  if (std::string source = SourceAddressFor(peer); !source.empty()) return source;
  const std::string interface = DefaultRouteInterface();
  std::vector<std::string> found = PublicAddresses(AF_INET, interface);
  if (found.empty()) found = PublicAddresses(AF_INET6, interface);
  if (found.empty()) {
    return remedy::Advise(
        absl::FailedPreconditionError("this host has no network address"),
        remedy::Option("configure one, or {} for a cluster that no other machine can join",
                       {"address", "127.0.0.1"}));
  }
  if (found.size() == 1 || !interface.empty()) return found.front();
  return remedy::Advise(
      absl::FailedPreconditionError("this host has several addresses and no default route"),
      remedy::Option("{} with one of " + absl::StrJoin(found, ", "), {"address", "IP"}));
}

absl::StatusOr<std::vector<std::unique_ptr<env::Descriptor>>> OccupyPorts(
    const std::vector<std::string>& addresses) {
  std::vector<std::unique_ptr<env::Descriptor>> listeners;
  for (const std::string& text : addresses) {
    const absl::StatusOr<env::SocketAddress> address = env::SocketAddress::Parse(text);
    if (!address.ok()) return address.status();
    const int fd = socket(address->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return absl::ErrnoToStatus(errno, "cannot create a socket");
    listeners.push_back(std::make_unique<env::Descriptor>(fd));
    const int on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, address->raw(), address->size_bytes) == 0 && listen(fd, SOMAXCONN) == 0) continue;
    if (errno != EADDRINUSE) return absl::ErrnoToStatus(errno, "cannot listen at " + text);
    return remedy::Advise(absl::FailedPreconditionError(text + " is in use"),
                          remedy::Option("stop the program that listens there ('ss -ltnp' names "
                                         "it), or {} to move this host's ports",
                                         {"port", "PORT"}));
  }
  return listeners;
}

// A daemon is listed a moment before it listens, and for some seconds after it has ended. Both
// happen while metadata takes in the host that joined last.
absl::Status CheckReachesCluster(rpc::AdminClient& admin, bool needs_etcd) {
  const rpc::Deadline usual = rpc::DeadlineIn(kRestartMs), longest = rpc::DeadlineIn(kGrowthMs);
  for (;; std::this_thread::sleep_for(kProbePause)) {
    SP_ASSIGN_OR_RETURN(const ServiceListAnswer services, admin.Ask(ServiceListRequest()));
    SP_ASSIGN_OR_RETURN(const MetadataStatusAnswer metadata, admin.Ask(MetadataStatusRequest()));
    const std::vector<std::string> blocked =
        server::FindUnreachable(PortsOfCluster(services, metadata, needs_etcd));
    if (blocked.empty()) return absl::OkStatus();
    const bool grows = admin.Ask(StandbyStatusRequest()).value_or(StandbyStatusAnswer()).growing();
    if (rpc::LeftUntil(grows ? longest : usual) == Duration()) return BlockedError(blocked);
  }
}

absl::Status BlockedError(const std::vector<std::string>& addresses) {
  return absl::UnavailableError(absl::StrCat(
      "this host cannot connect to ", absl::StrJoin(addresses, ", "),
      "; check that the cluster runs there, and allow these TCP ports in the firewall"));
}

}  // namespace storpool::host
