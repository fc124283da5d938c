// Tells nodes and clients the phase of the secret's rotation and how far to encrypt, and moves
// encryption on the wire towards its setting.
//
// Invariant: it takes a step only when every member that is up has followed the one before. In
// restore mode it orders nothing: members keep what they have noted, which may be newer.
#pragma once

#include <optional>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

// What the operator has set; none if nothing. Nodes remember it through a restore from below the
// feature level that records it.
std::optional<DiskProtection> ProtectionAsSet(const State& state, const LiveView& live);

class SecurityOrders {
 public:
  explicit SecurityOrders(const Context& context) : context_(context), began_(context.Now()) {}

  void OnJoined(const PeerState& peer) const;
  void OnApplied(const Command& command) const;
  void SendAll() const;
  void Tick(Instant now);

 private:
  void Propose(Command command);

  const Context& context_;
  const Instant began_;
  bool is_proposing_ = false;
};

}  // namespace storpool::metadata
