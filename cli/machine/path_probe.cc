#include "cli/machine/path_probe.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <vector>

#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::cli {
namespace {

constexpr uint32_t kConnects = 20;
constexpr uint32_t kLostMax = 3;          // each takes a second
constexpr int kConnectPatienceMs = 1500;  // a lost packet is sent again after 1 s
constexpr int kEchoPatienceMs = 300;
constexpr int kEchoTries = 2;
constexpr uint32_t kDatagramBytesMax = 65000;
constexpr uint32_t kTcpOptionBytesMax = 40;

// 0, or why not.
int Connect(const env::SocketAddress& to, tcp_info& info) {
  const env::Descriptor socket(
      ::socket(to.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (connect(socket.fd(), to.raw(), to.size_bytes) != 0 && errno != EINPROGRESS) return errno;
  pollfd ready = {socket.fd(), POLLOUT, 0};
  if (poll(&ready, 1, kConnectPatienceMs) != 1) return ETIMEDOUT;
  int error = 0;
  socklen_t error_bytes = sizeof error, info_bytes = sizeof info;
  getsockopt(socket.fd(), SOL_SOCKET, SO_ERROR, &error, &error_bytes);
  getsockopt(socket.fd(), IPPROTO_TCP, TCP_INFO, &info, &info_bytes);
  return error;
}

// Whether a datagram that may not be cut is refused there, or said to be too large on the way:
// either is an answer.
bool IsAnswered(const env::SocketAddress& to, uint32_t size_bytes) {
  const env::Descriptor socket(::socket(to.storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const int whole = IP_PMTUDISC_DO;
  setsockopt(socket.fd(), IPPROTO_IP, IP_MTU_DISCOVER, &whole, sizeof whole);
  setsockopt(socket.fd(), IPPROTO_IPV6, IPV6_MTU_DISCOVER, &whole, sizeof whole);
  if (connect(socket.fd(), to.raw(), to.size_bytes) != 0) return false;
  const std::vector<char> zeroes(size_bytes);
  for (int i = 0; i < kEchoTries; ++i) {
    pollfd failed = {socket.fd(), 0, 0};
    if (send(socket.fd(), zeroes.data(), zeroes.size(), 0) < 0 ||
        poll(&failed, 1, kEchoPatienceMs) == 1)
      return true;
  }
  return false;
}

absl::StatusOr<env::SocketAddress> Resolved(const std::string& address) {
  const std::string host = env::HostOf(address);
  const std::vector<std::string> found =
      env::IsIpAddress(host) ? std::vector<std::string>() : env::LookUp(host);
  const size_t colon = address.rfind(':');
  return env::SocketAddress::Parse(found.empty() || colon == std::string::npos
                                       ? address
                                       : found.front() + address.substr(colon));
}

}  // namespace

PathProbe ProbePath(const std::string& address) {
  PathProbe probe;
  const absl::StatusOr<env::SocketAddress> to = Resolved(address);
  if (!to.ok()) return {.error = std::string(to.status().message())};
  std::vector<uint32_t> round_trips;
  tcp_info info = {};
  int error = 0;
  for (; probe.tries < kConnects && probe.lost < kLostMax; ++probe.tries) {
    tcp_info one = {};
    error = Connect(*to, one);
    probe.lost += error != 0 || one.tcpi_total_retrans > 0;
    if (error == 0) round_trips.push_back((info = one).tcpi_rtt);
  }
  if (round_trips.empty()) return {.error = std::generic_category().message(error)};
  std::ranges::sort(round_trips);
  probe.round_trip_us = round_trips[round_trips.size() / 2];
  probe.mtu = info.tcpi_pmtu;
  // On loopback the window, not the MTU, bounds a segment.
  if (probe.mtu > kDatagramBytesMax) return probe;
  if (info.tcpi_snd_mss + kTcpOptionBytesMax < info.tcpi_advmss) {
    probe.mtu_there = probe.mtu - (info.tcpi_advmss - info.tcpi_snd_mss);
    return probe;
  }
  // The small one comes last: a machine answers only so many a second.
  const uint32_t header_bytes = to->storage.ss_family == AF_INET ? 28 : 48;
  probe.drops_large = !IsAnswered(*to, probe.mtu - header_bytes) && IsAnswered(*to, 1);
  return probe;
}

}  // namespace storpool::cli
