// The messages by which the two ends of a connection prove who they are and what they may do. Part
// of messages.h.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "lib/base/digest.h"
#include "lib/base/types.h"
#include "lib/model/grant.h"

namespace storpool::wire {

inline constexpr uint16_t kProtocolMin = 1;
inline constexpr uint16_t kProtocolMax = 5;

struct DiskHere {
  DiskId disk;
  StoreId store;
  Incarnation incarnation;
};

// The first frame in each direction (design 6.3). `proof` is a keyed digest of both nonces with
// the cluster secret; a wrong one closes the connection.
struct Hello {
  uint16_t protocol_min = kProtocolMin, protocol_max = kProtocolMax;
  std::array<uint8_t, 16> cluster = {};
  std::array<uint8_t, 16> nonce = {};
  std::array<uint8_t, 32> proof = {};  // zero in the first Hello of the connecting side
  bool is_client = false;
  NodeId node;      // !is_client
  ClientId client;  // is_client
  Incarnation process;
  std::vector<DiskHere> disks;
  // Of a restricted host, from protocol 5. Both proofs then use its host key.
  uint64_t serial = 0;
  uint32_t secret_number = 0;  // from which that key derives

  // A node sends the index of its reactor in `client`.
  uint32_t node_reactor() const { return client.value(); }
  void set_node_reactor(uint32_t index) { client = ClientId(static_cast<uint16_t>(index)); }
};

// From a restricted host, before the first request on a connection that needs it.
struct Grant {
  model::Grant grant;
  Digest seal = {};
};

// What a restricted host sends in place of a LineHint.
struct SealedLine {
  std::vector<uint8_t> line;  // a serialized storpool.Line of at most kSealedLineBytesMax
  Digest seal = {};
};

}  // namespace storpool::wire
