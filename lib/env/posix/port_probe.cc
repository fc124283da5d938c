#include "lib/env/posix/port_probe.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "lib/env/posix/socket_address.h"

namespace storpool::env {
namespace {

// Well below the 200 ms for which the kernel holds back the last packet of the handshake.
constexpr Duration kLookAtSocket = Duration::Millis(20);
// The server sends its answer again after a second.
constexpr Duration kAnswerIsRepeated = Duration::Millis(900);

}  // namespace

PortProbe::PortProbe(Reactor& reactor, std::string address, Duration timeout)
    : reactor_(reactor),
      address_(std::move(address)),
      timeout_(timeout),
      look_(reactor, [this] { Look(); }) {}

void PortProbe::Try() {
  const absl::StatusOr<SocketAddress> to = SocketAddress::Parse(address_);
  if (is_trying() || !to.ok()) return;
  const int fd = socket(to->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return;  // That says nothing about the network.
  socket_.emplace(fd);
  const int no = 0;
  const linger resets = {.l_onoff = 1, .l_linger = 0};
  setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &no, sizeof(no));
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &resets, sizeof(resets));
  if (connect(fd, to->raw(), to->size_bytes) != 0 && errno != EINPROGRESS) return End(true);
  deadline_ = reactor_.Now() + timeout_;
  Look();
}

void PortProbe::Look() {
  if (!socket_) return;
  pollfd one = {.fd = socket_->fd(), .events = POLLOUT, .revents = 0};
  if (poll(&one, 1, 0) == 1) return End((one.revents & (POLLERR | POLLHUP)) != 0);
  reactor_.Now() < deadline_ ? look_.StartIn(kLookAtSocket) : End(true);
}

void PortProbe::End(bool is_blocked) {
  is_blocked_ = is_blocked;
  tcp_info info = {};
  socklen_t size = sizeof(info);
  if (socket_ && !is_blocked) getsockopt(socket_->fd(), IPPROTO_TCP, TCP_INFO, &info, &size);
  std::ranges::rotate(round_trips_, round_trips_.begin() + 1);
  round_trips_.back() = Duration::Nanos(int64_t{info.tcpi_rtt} * 1000);
  if (!is_blocked) {
    were_repeated_ <<= 1;
    were_repeated_[0] = info.tcpi_total_retrans > 0 || round_trips_.back() >= kAnswerIsRepeated;
  }
  socket_.reset();
}

}  // namespace storpool::env
