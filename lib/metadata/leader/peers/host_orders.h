// What the leader tells the daemons of hosts: where metadata is, and when to stop.
//
// Invariants: a peer gets only the messages that its Register asked for. No peer of a removed host
// is registered. A shutdown is not in the log, so it never outlives this leader.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

// Empty if unknown. Below feature level 4 it is known only for peers that this leader has seen.
std::string HostOfNode(const State& state, const LiveView& live, uint32_t node);
std::string HostOfClient(const State& state, const LiveView& live, uint32_t client);

// If its host was removed, tells the peer so and returns true.
bool DismissIfRemoved(const State& state, const PeerState& peer);

class HostOrders {
 public:
  explicit HostOrders(const Context& context) : context_(context) {}

  void OnApplied(const Command& command);
  void OnJoined(const PeerState& peer);

  void SetAddresses(const std::vector<std::string>& addresses);
  bool NeedsSignsOfLife(const PeerState& peer) const;

  // Orders all peers of this kind to stop, also those that register later. Returns how many
  // are connected and will do so.
  uint32_t StopAll(PeerKind kind);
  void CancelShutdown() { stopping_.clear(); }
  bool HaveStopped(PeerKind kind) const;
  std::vector<std::string> ConnectedPeers() const;  // "node 3"
  bool is_shutting_down() const { return !stopping_.empty(); }
  // Then no chain may change: a node that stops first would fall behind the others.
  bool nodes_are_stopping() const { return stopping_.contains(PeerKind::kNode); }

 private:
  void RecordHosts();
  void SendAddresses(const PeerState& peer) const;
  bool SendStop(const PeerState& peer) const;

  const Context& context_;
  std::optional<std::vector<std::string>> addresses_;
  bool had_several_ = false;  // a peer that once got a sign of life expects more
  std::set<PeerKind> stopping_;
};

}  // namespace storpool::metadata
