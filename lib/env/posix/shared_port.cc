#include "lib/env/posix/shared_port.h"

#include <sys/socket.h>

#include <cerrno>
#include <list>
#include <string>
#include <utility>

#include "lib/base/check.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_network.h"

namespace storpool::env {
namespace {

constexpr Duration kFirstByteTimeout = Duration::Seconds(3);

}  // namespace

class SharedPort::ReactorNetwork final : public Network {
 public:
  ReactorNetwork(SharedPort& port, PosixReactor& reactor, LogSink* log)
      : port_(port), reactor_(reactor), log_(log), inner_(reactor, log) {}

  absl::StatusOr<std::unique_ptr<Listener>> Listen(std::string_view address,
                                                   Acceptor acceptor) override;
  std::unique_ptr<Stream> Connect(std::string_view address, StreamHandler* handler) override {
    return inner_.Connect(address, handler);
  }

  // Any thread.
  void Give(std::unique_ptr<Descriptor> socket, std::string peer) {
    reactor_.Post([this, socket = std::move(socket), peer = std::move(peer)] {
      if (acceptor_ != nullptr) inner_.Adopt(socket->Release(), peer, acceptor_);
    });
  }

 private:
  friend class PortListener;

  SharedPort& port_;
  PosixReactor& reactor_;
  LogSink* const log_;
  PosixNetwork inner_;
  Acceptor acceptor_;  // while it listens
};

class SharedPort::PortListener final : public Listener {
 public:
  PortListener(ReactorNetwork& network, std::string_view address)
      : network_(network), address_(address), expiry_(network.reactor_, [this] { Expire(); }) {}
  ~PortListener() override { network_.acceptor_ = nullptr; }

  const std::string& address() const override { return address_; }

  absl::Status Bind() {
    const auto accept = [this](int fd, std::string peer) {
      const auto added = unrouted_.emplace(unrouted_.end(), *this, fd, std::move(peer));
      added->place = added;
      if (!expiry_.active()) expiry_.StartAt(added->deadline);
    };
    auto bound = ListenForSockets(reactor(), address_, accept, network_.log_);
    if (!bound.ok()) return bound.status();
    socket_ = *std::move(bound);
    address_ = socket_->address();
    return absl::OkStatus();
  }

 private:
  // A connection that has sent nothing yet.
  struct Unrouted final : FdHandler {
    Unrouted(PortListener& listener, int fd, std::string from)
        : owner(listener),
          socket(std::make_unique<Descriptor>(fd)),
          peer(std::move(from)),
          deadline(owner.reactor().Now() + kFirstByteTimeout) {
      owner.reactor().Watch(fd, EPOLLIN, this);
    }
    ~Unrouted() override {
      if (socket != nullptr) Take();
    }
    void OnEvents(uint32_t) override { owner.Route(*this); }
    std::unique_ptr<Descriptor> Take() {
      owner.reactor().Unwatch(socket->fd(), this);
      return std::move(socket);
    }

    PortListener& owner;
    std::unique_ptr<Descriptor> socket;
    std::string peer;
    Instant deadline;
    std::list<Unrouted>::iterator place;
  };

  PosixReactor& reactor() { return network_.reactor_; }

  void Route(Unrouted& connection) {
    uint8_t first = 0;
    ssize_t got = recv(connection.socket->fd(), &first, 1, MSG_PEEK);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) return;
    size_t target = 0;
    if (first > kRouteByteBase) {
      target = first - kRouteByteBase;
      got = recv(connection.socket->fd(), &first, 1, 0);
    }
    const auto& networks = network_.port_.networks_;
    if (got == 1 && target < networks.size()) {
      networks[target]->Give(connection.Take(), connection.peer);
    }
    unrouted_.erase(connection.place);
  }

  void Expire() {
    while (!unrouted_.empty() && unrouted_.front().deadline <= reactor().Now()) {
      unrouted_.pop_front();
    }
    if (!unrouted_.empty()) expiry_.StartAt(unrouted_.front().deadline);
  }

  ReactorNetwork& network_;
  std::string address_;
  std::list<Unrouted> unrouted_;  // the oldest first
  Timer expiry_;
  std::unique_ptr<Listener> socket_;  // on reactor 0
};

absl::StatusOr<std::unique_ptr<Listener>> SharedPort::ReactorNetwork::Listen(
    std::string_view address, Acceptor acceptor) {
  if (port_.networks_.size() == 1) return inner_.Listen(address, std::move(acceptor));
  SP_CHECK(acceptor_ == nullptr);
  auto listener = std::make_unique<PortListener>(*this, address);
  if (this == port_.networks_.front().get()) SP_RETURN_IF_ERROR(listener->Bind());
  acceptor_ = std::move(acceptor);
  return listener;
}

SharedPort::SharedPort(const std::vector<PosixReactor*>& reactors, LogSink* log) {
  for (PosixReactor* reactor : reactors) {
    networks_.push_back(std::make_unique<ReactorNetwork>(*this, *reactor, log));
  }
}

SharedPort::~SharedPort() = default;

Network& SharedPort::network(size_t reactor) { return *networks_[reactor]; }

}  // namespace storpool::env
