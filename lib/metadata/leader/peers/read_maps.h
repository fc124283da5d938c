// Tells clients what they need to choose a mirror for a direct read (design 5.13): the placement
// group of each table's tail, and where the nodes are.
//
// Invariant: below the feature level of direct reads the map is empty, and clients send none.
#pragma once

#include <cstdint>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class ReadMaps {
 public:
  explicit ReadMaps(const Context& context) : context_(context) {}

  void OnJoined(const PeerState& peer);
  void OnApplied(const Command& command);
  void Tick();

 private:
  void Send(const PeerState& peer) const;

  const Context& context_;
  ReadMap map_;                // without what differs between clients
  bool may_differ_ = true;     // from the state
  bool racks_differ_ = false;  // A host without a node is not in the map.
};

}  // namespace storpool::metadata
