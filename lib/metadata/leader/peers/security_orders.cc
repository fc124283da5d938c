#include "lib/metadata/leader/peers/security_orders.h"

#include <utility>

#include "lib/metadata/state/access/security.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

std::optional<DiskProtection> ProtectionAsSet(const State& state, const LiveView& live) {
  const SecurityOrder& order = state.cluster().security().order();
  if (order.has_disks()) return order.disks();
  for (const auto& [id, node] : state.nodes()) {
    const SecurityReport report = live.node(node.id()).security;
    if (report.has_disks()) return report.disks();
  }
  return std::nullopt;
}

void SecurityOrders::OnJoined(const PeerState& peer) const {
  if (!peer.registered || !peer.hello.takes_security_orders() ||
      context_.state.cluster().restoring() || context_.state.cluster_level() < model::kKeysLevel) {
    return;
  }
  FromMetadata message;
  *message.mutable_security() = context_.state.cluster().security().order();
  peer.link->Send(message);
}

void SecurityOrders::OnApplied(const Command& command) const {
  if (command.has_change_security()) SendAll();
}

void SecurityOrders::SendAll() const {
  for (const auto& [arrival, peer] : context_.peers.all()) OnJoined(*peer);
}

void SecurityOrders::Tick(Instant now) {
  const SecurityRecord& security = context_.state.cluster().security();
  const WireEncryption wire = security.order().wire(), next = NextWireStep(security);
  // A new leader has not heard from all members yet.
  if (context_.state.cluster().restoring() || is_proposing_) return;
  if (!security.order().has_disks() && context_.state.cluster_level() >= model::kProtectionLevel) {
    if (const auto remembered = ProtectionAsSet(context_.state, context_.live)) {
      Command command;
      *command.mutable_change_security()->mutable_disks() = *remembered;
      return Propose(std::move(command));
    }
  }
  if (next == wire || now - began_ < context_.options.hear_clients) return;
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (!peer->registered || peer->is_restricted()) continue;  // It must not hold up the others.
    const PeerFacts facts = peer->kind == PeerKind::kNode ? context_.live.node(peer->id)
                                                          : context_.live.client(peer->id);
    if (facts.security.wire() != wire) return;
  }
  Command command;
  command.mutable_change_security()->set_wire(next);
  Propose(std::move(command));
}

void SecurityOrders::Propose(Command command) {
  is_proposing_ = true;
  context_.propose(std::move(command),
                   [this](const absl::StatusOr<CommandResult>&) { is_proposing_ = false; });
}

}  // namespace storpool::metadata
