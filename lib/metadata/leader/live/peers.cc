#include "lib/metadata/leader/live/peers.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace storpool::metadata {

std::string NameOf(const PeerState& peer) {
  switch (peer.kind) {
    case PeerKind::kNode:
      return absl::StrCat("node ", peer.id);
    case PeerKind::kClient:
      return absl::StrCat("client ", peer.id);
    case PeerKind::kUnknown:
      break;
  }
  return "a peer";
}

bool OwnsDisk(const State& state, const PeerState& peer, uint32_t disk) {
  const DiskRecord* record = state.FindDisk(disk);
  return peer.kind == PeerKind::kNode && record != nullptr && record->disk().node() == peer.id;
}

void Peers::Add(control::Peer* link) {
  auto state = std::make_shared<PeerState>();
  state->link = link;
  arrivals_[link] = next_arrival_;
  peers_[next_arrival_++] = std::move(state);
}

void Peers::Remove(control::Peer* link) {
  const auto it = arrivals_.find(link);
  peers_.at(it->second)->link = nullptr;
  peers_.erase(it->second);
  arrivals_.erase(it);
}

std::shared_ptr<PeerState> Peers::StateOf(control::Peer* link) const {
  const auto it = arrivals_.find(link);
  return it == arrivals_.end() ? nullptr : peers_.at(it->second);
}

void Peers::CloseOther(PeerKind kind, uint32_t id, const PeerState* except) {
  std::vector<control::Peer*> others;
  for (const auto& [arrival, peer] : peers_) {
    if (peer.get() != except && peer->kind == kind && peer->id == id) others.push_back(peer->link);
  }
  for (control::Peer* link : others) {
    Remove(link);
    link->Close();
  }
}

PeerState* Peers::Find(PeerKind kind, uint32_t id) const {
  for (const auto& [arrival, peer] : peers_) {
    if (peer->Is(kind, id)) return peer.get();
  }
  return nullptr;
}

void Peers::Send(PeerKind kind, uint32_t id, const FromMetadata& message) const {
  if (const PeerState* peer = Find(kind, id)) peer->link->Send(message);
}

void Peers::SendToAllNodes(const FromMetadata& message) const {
  for (const auto& [arrival, peer] : peers_) {
    if (peer->registered && peer->kind == PeerKind::kNode) peer->link->Send(message);
  }
}

}  // namespace storpool::metadata
