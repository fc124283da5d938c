// Identifies one reactor of a node. Connections and read leases exist between pairs of reactors.
#pragma once

#include <compare>
#include <cstdint>

#include "lib/base/types.h"
#include "lib/wire/messages.h"

namespace storpool::node {

struct ReactorId {
  // NOLINTNEXTLINE(google-explicit-constructor): a node id alone means its first reactor
  constexpr ReactorId(NodeId node_id = {}, uint32_t reactor = 0) : node(node_id), index(reactor) {}
  static ReactorId Of(const wire::Hello& hello) { return {hello.node, hello.node_reactor()}; }

  auto operator<=>(const ReactorId&) const = default;

  NodeId node;
  uint32_t index;
};

}  // namespace storpool::node
