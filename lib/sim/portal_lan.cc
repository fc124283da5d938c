#include "lib/sim/portal_lan.h"

#include <utility>

namespace storpool::sim {
namespace {

class PortalListener final : public env::Listener {
 public:
  PortalListener(std::string_view address, std::unique_ptr<env::Listener> inner)
      : address_(address), inner_(std::move(inner)) {}
  const std::string& address() const override { return address_; }

 private:
  const std::string address_;
  const std::unique_ptr<env::Listener> inner_;
};

class PortalClaim final : public env::Addresses::Claim {
 public:
  // `holder` is what neighbours believe.
  PortalClaim(env::Reactor& reactor, std::string host, std::string& holder,
              env::Addresses::Done done)
      : host_(std::move(host)), holder_(holder), taking_(reactor, [this, done = std::move(done)] {
          Announce();
          done(env::Addresses::Place{.moves = true, .interface = "lan", .mac = ""});
        }) {
    taking_.StartIn(Duration::Millis(5));
  }
  void Announce() override { holder_ = host_; }

 private:
  const std::string host_;
  std::string& holder_;
  env::Timer taking_;
};

std::string AtHost(const std::string& host, std::string_view address) {
  return host + "/" + std::string(address);
}

}  // namespace

PortalLan::Machine::Machine(PortalLan& lan, env::Reactor& reactor, const std::string& host)
    : lan_(lan), reactor_(reactor), host_(host), inner_(lan.network_.Attach(reactor, host)) {}

absl::StatusOr<std::unique_ptr<env::Listener>> PortalLan::Machine::Listen(std::string_view address,
                                                                          Acceptor acceptor) {
  auto listener = inner_->Listen(AtHost(host_, address), std::move(acceptor));
  if (!listener.ok()) return listener.status();
  return std::make_unique<PortalListener>(address, *std::move(listener));
}

std::unique_ptr<env::Stream> PortalLan::Machine::Connect(std::string_view address,
                                                         env::StreamHandler* handler) {
  return inner_->Connect(AtHost(lan_.HostOf(address), address), handler);
}

std::unique_ptr<env::Addresses::Claim> PortalLan::Machine::Take(const Wish& wish, Done done) {
  return std::make_unique<PortalClaim>(reactor_, host_, lan_.hosts_[wish.ip], std::move(done));
}

std::string PortalLan::HostOf(std::string_view address) const {
  const auto known = hosts_.find(address.substr(0, address.rfind(':')));
  return known == hosts_.end() ? "" : known->second;
}

}  // namespace storpool::sim
