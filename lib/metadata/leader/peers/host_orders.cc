#include "lib/metadata/leader/peers/host_orders.h"

#include <algorithm>
#include <utility>

#include "lib/metadata/state/cluster/hosts.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

std::string HostOfNode(const State& state, const LiveView& live, uint32_t node) {
  const Node* known = state.FindNode(node);
  if (known == nullptr) return "";
  return known->host().empty() ? live.node(node).host : known->host();
}

std::string HostOfClient(const State& state, const LiveView& live, uint32_t client) {
  const ClientRecord* known = state.FindClient(client);
  if (known == nullptr) return "";
  return known->host().empty() ? live.client(client).host : known->host();
}

// A stop order is better than a refusal, after which a service manager would restart the daemon.
bool DismissIfRemoved(const State& state, const PeerState& peer) {
  const absl::Status allowed = CheckHostNotRemoved(state, peer.hello.host());
  // Of the clients with leased ids, only the bridge is a daemon of its host.
  const ClientHere& client = peer.hello.client();
  if (allowed.ok() || (client.leased() && !client.name().starts_with("bridge-"))) return false;
  FromMetadata message;
  if (peer.hello.takes_stop_order()) {
    message.mutable_stop()->set_reason(std::string(allowed.message()));
  } else {
    message.mutable_refused()->set_reason(std::string(allowed.message()));
    message.mutable_refused()->set_final(true);
  }
  peer.link->Send(message);
  return true;
}

void HostOrders::OnApplied(const Command& command) {
  if (command.has_raise_cluster_level()) RecordHosts();
  if (command.change_host().step() != ChangeHost::FINISH_REMOVAL) return;
  LiveView& live = context_.live;
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (!peer->registered || !DismissIfRemoved(context_.state, *peer)) continue;
    peer->registered = false;
    const bool is_node = peer->kind == PeerKind::kNode;
    live.SetUp(is_node ? live.FactsOfNode(peer->id) : live.FactsOfClient(peer->id), false);
  }
}

void HostOrders::OnJoined(const PeerState& peer) {
  const State& state = context_.state;
  const Node* node = peer.kind == PeerKind::kNode ? state.FindNode(peer.id) : nullptr;
  const ClientRecord* client = peer.kind == PeerKind::kNode ? nullptr : state.FindClient(peer.id);
  // The level may have been raised while its registration was on the way into the log.
  if ((node != nullptr && node->host().empty()) ||
      (client != nullptr && client->host().empty() && client->lease() == 0)) {
    RecordHosts();
  }
  SendAddresses(peer);
  if (stopping_.contains(peer.kind)) SendStop(peer);
}

// Of the peers that registered below the feature level of hosts.
void HostOrders::RecordHosts() {
  if (context_.state.cluster_level() < model::kHostsLevel) return;
  Command command;
  ChangeHost& change = *command.mutable_change_host();
  const auto record = [&](const std::string& host) {
    change.set_name(host);
    if (!host.empty()) context_.propose(command, [](const absl::StatusOr<CommandResult>&) {});
  };
  for (const auto& [id, node] : context_.state.nodes()) {
    change.set_add_node(node.id());
    if (node.host().empty()) record(context_.live.node(node.id()).host);
  }
  for (const auto& [id, client] : context_.state.clients()) {
    change.set_add_client(client.id());
    if (client.host().empty() && client.lease() == 0)
      record(context_.live.client(client.id()).host);
  }
}

void HostOrders::SetAddresses(const std::vector<std::string>& addresses) {
  if (std::exchange(addresses_, addresses) == addresses) return;
  had_several_ = had_several_ || addresses.size() > 1;
  for (const auto& [arrival, peer] : context_.peers.all()) SendAddresses(*peer);
}

bool HostOrders::NeedsSignsOfLife(const PeerState& peer) const {
  return peer.hello.knows_alive() || (had_several_ && peer.hello.takes_addresses());
}

void HostOrders::SendAddresses(const PeerState& peer) const {
  if (!addresses_ || !peer.registered || !peer.hello.takes_addresses()) return;
  FromMetadata message;
  message.mutable_addresses()->mutable_addresses()->Add(addresses_->begin(), addresses_->end());
  peer.link->Send(message);
}

bool HostOrders::SendStop(const PeerState& peer) const {
  if (!peer.registered || !peer.hello.takes_stop_order()) return false;
  FromMetadata message;
  message.mutable_stop()->set_reason("the cluster is shutting down");
  peer.link->Send(message);
  return true;
}

uint32_t HostOrders::StopAll(PeerKind kind) {
  stopping_.insert(kind);
  uint32_t count = 0;
  for (const auto& [arrival, peer] : context_.peers.all()) {
    count += peer->kind == kind && SendStop(*peer);
  }
  return count;
}

bool HostOrders::HaveStopped(PeerKind kind) const {
  return std::ranges::none_of(context_.peers.all(), [kind](const auto& entry) {
    const PeerState& peer = *entry.second;
    return peer.registered && peer.kind == kind && peer.hello.takes_stop_order();
  });
}

std::vector<std::string> HostOrders::ConnectedPeers() const {
  std::vector<std::string> names;
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (peer->registered) names.push_back(NameOf(*peer));
  }
  return names;
}

}  // namespace storpool::metadata
