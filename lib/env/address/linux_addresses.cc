#include "lib/env/address/linux_addresses.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/address/announcement.h"
#include "lib/env/address/floating_address.h"
#include "lib/env/address/interface_addresses.h"

namespace storpool::env {
namespace {

class LinuxClaim final : public Addresses::Claim {
 public:
  LinuxClaim(Reactor& reactor, LogSink& log, const Addresses::Wish& wish, Addresses::Done done)
      : thread_(reactor) {
    thread_.Run([this, wish] { place_ = Put(wish); },
                [this, &reactor, &log, done = std::move(done)] {
                  if (put_) Keep(reactor, log, *put_);
                  done(place_);
                });
  }

  void Announce() override {
    if (kept_) kept_->Announce();
  }

 private:
  // What fails then is logged, and tried again.
  void Keep(Reactor& reactor, LogSink& log, const InterfaceAddress& address) {
    FloatingAddress::Options options{.address = address,
                                     .when_current = [](auto then) { then(); },
                                     .on_failure = [](const absl::Status&) {}};
    kept_.emplace(reactor, log, std::move(options)).Take();
  }

  absl::StatusOr<Addresses::Place> Put(const Addresses::Wish& wish) {
    if (wish.ip.starts_with("127.")) return Addresses::Place{true, "lo", ""};
    const auto address = InterfaceAddress::Parse(absl::StrCat(wish.ip, "/", wish.prefix_bits));
    if (!address.ok()) return address.status();
    const absl::StatusOr<AddressHome> home = FindHome(*address);
    if (!home.ok()) return home.status();
    if (!home->is_configured) {
      if (!wish.is_taken_over) SP_RETURN_IF_ERROR(ProbeAddress(*address, home->interface));
      SP_RETURN_IF_ERROR(HoldAddress(*address).status());
      put_ = *address;
    }
    return Addresses::Place{!home->is_configured, home->name, MacOf(home->interface)};
  }

  absl::StatusOr<Addresses::Place> place_;
  std::optional<InterfaceAddress> put_;  // on an interface, by this
  std::optional<FloatingAddress> kept_;
  BlockingThread thread_;  // ends before what it writes
};

}  // namespace

std::unique_ptr<Addresses::Claim> LinuxAddresses::Take(const Wish& wish, Done done) {
  return std::make_unique<LinuxClaim>(reactor_, log_, wish, std::move(done));
}

}  // namespace storpool::env
