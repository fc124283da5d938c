// Tells nodes and clients the phase of the secret's rotation and how far to encrypt, and moves
// encryption on the wire towards its setting.
//
// Invariant: it takes a step only when every member that is up has followed the one before.
#pragma once

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class SecurityOrders {
 public:
  explicit SecurityOrders(const Context& context) : context_(context), began_(context.Now()) {}

  void OnJoined(const PeerState& peer) const;
  void OnApplied(const Command& command) const;
  void Tick(Instant now);

 private:
  const Context& context_;
  const Instant began_;
  bool is_proposing_ = false;
};

}  // namespace storpool::metadata
