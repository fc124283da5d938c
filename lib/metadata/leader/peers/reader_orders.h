// Tells nodes and clients who may read their metrics: when they join, and when that changes.
#pragma once

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class ReaderOrders {
 public:
  explicit ReaderOrders(const Context& context) : context_(context) {}

  void OnJoined(const PeerState& peer) const;
  void OnApplied(const Command& command);
  void Tick();  // Tokens expire.

 private:
  void SendToAll() const;

  const Context& context_;
  int expired_ = 0;  // tokens, when all were last told
};

}  // namespace storpool::metadata
