#include "lib/frontends/iscsi/controller/portals.h"

#include "absl/strings/str_cat.h"
#include "lib/frontends/iscsi/controller/exported_targets.h"

namespace storpool::controller {

void Portals::Follow(const IscsiSettings& settings, ClientId self) {
  std::map<Key, const IscsiAddress*> wanted;
  for (const IscsiPortalGroup& group : settings.portal_groups()) {
    for (const IscsiAddress& one : group.addresses()) {
      if ((one.controller() != 0 ? one.controller() : one.home()) != self.value()) continue;
      wanted[{EndpointOf(one), one.prefix_bits(), group.id()}] = &one;
    }
  }
  std::erase_if(held_, [&](const auto& held) {
    if (wanted.contains(held.first)) return false;
    parts_.server.StopListening(held.second.portal.address);
    return true;
  });
  for (const auto& [key, address] : wanted) {
    Held& held = held_[key];
    held.portal = {static_cast<uint16_t>(std::get<2>(key)), EndpointOf(*address)};
    held.wish = {address->ip(), address->prefix_bits(), address->moves()};
    held.state.set_ip(address->ip());
    // Settings also come when a controller is back, which may have kept this address while away.
    held.claim == nullptr ? Take(held) : held.claim->Announce();
  }
}

void Portals::Take(Held& held) {
  held.again_at = Instant::Max();
  held.claim.reset();
  held.claim =
      parts_.addresses.Take(held.wish, std::bind_front(&Portals::OnTaken, this, std::ref(held)));
}

void Portals::OnTaken(Held& held, const absl::StatusOr<env::Addresses::Place>& place) {
  constexpr Duration kPause = Duration::Seconds(1);
  const absl::Status status =
      place.ok() ? parts_.server.Listen(parts_.network, held.portal).status() : place.status();
  if (status.ok()) {
    held.state.set_listens(true);
    held.state.set_moves(place->moves);
    held.state.set_interface(place->interface);
    held.state.set_mac(place->mac);
    parts_.log.Log(env::LogLevel::kInfo, "iscsi", absl::StrCat("listens at ", held.portal.address));
  } else {
    held.again_at = parts_.reactor.Now() + kPause;
    if (held.state.trouble() != status.message())
      parts_.log.Log(env::LogLevel::kError, "iscsi", std::string(status.message()));
  }
  held.state.set_trouble(std::string(status.message()));
  on_change_();
}

void Portals::TryAgain() {
  for (auto& [key, held] : held_) {
    if (parts_.reactor.Now() >= held.again_at) Take(held);
  }
}

void Portals::AddTo(IscsiReport& report) const {
  for (const auto& [key, held] : held_) *report.add_addresses() = held.state;
}

}  // namespace storpool::controller
