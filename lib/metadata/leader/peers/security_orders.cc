#include "lib/metadata/leader/peers/security_orders.h"

#include <utility>

#include "lib/metadata/state/security.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

void SecurityOrders::OnJoined(const PeerState& peer) const {
  if (!peer.registered || !peer.hello.takes_security_orders() ||
      context_.state.cluster_level() < model::kKeysLevel) {
    return;
  }
  FromMetadata message;
  *message.mutable_security() = context_.state.cluster().security().order();
  peer.link->Send(message);
}

void SecurityOrders::OnApplied(const Command& command) const {
  if (!command.has_change_security()) return;
  for (const auto& [arrival, peer] : context_.peers.all()) OnJoined(*peer);
}

void SecurityOrders::Tick(Instant now) {
  const SecurityRecord& security = context_.state.cluster().security();
  const WireEncryption wire = security.order().wire(), next = NextWireStep(security);
  // A new leader has not heard from all members yet.
  if (next == wire || is_proposing_ || now - began_ < context_.options.hear_clients) return;
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (!peer->registered) continue;
    const PeerFacts facts = peer->kind == PeerKind::kNode ? context_.live.node(peer->id)
                                                          : context_.live.client(peer->id);
    if (facts.security.wire() != wire) return;
  }
  Command command;
  command.mutable_change_security()->set_wire(next);
  is_proposing_ = true;
  context_.propose(std::move(command),
                   [this](const absl::StatusOr<CommandResult>&) { is_proposing_ = false; });
}

}  // namespace storpool::metadata
