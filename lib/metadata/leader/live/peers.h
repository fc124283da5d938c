// Who is connected to the leader, in order of arrival: what each has said of itself in joining, and
// what it follows.
//
// Invariant: whoever is found or told something by kind and id is registered. A link that has gone
// is in none of the answers, though its PeerState may live on with whoever still holds it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "lib/base/types.h"
#include "lib/control/link.h"
#include "lib/metadata/leader/live/sections.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

enum class PeerKind { kUnknown, kNode, kClient };

struct PeerState {
  control::Peer* link = nullptr;  // nullptr: it has gone
  PeerKind kind = PeerKind::kUnknown;
  uint32_t id = 0;
  uint64_t process = 0;
  uint64_t serial = 0;      // of a restricted host's token
  bool registered = false;  // Registered was sent
  Register hello;           // until then: what it is being taken in with
  uint64_t term = 0;        // that it was told
  Subscriptions sections;
  Instant attachments_from;  // it is not told of its attachments again before

  bool is_restricted() const { return serial != 0; }
  bool Is(PeerKind wanted, uint32_t wanted_id) const {
    return registered && kind == wanted && id == wanted_id;
  }
};

// For people.
std::string NameOf(const PeerState& peer);
bool OwnsDisk(const State& state, const PeerState& peer, uint32_t disk);

class Peers {
 public:
  void Add(control::Peer* link);
  void Remove(control::Peer* link);
  // nullptr if it has been removed.
  std::shared_ptr<PeerState> StateOf(control::Peer* link) const;
  // All that speak for this one, registered or not, but `except`.
  void CloseOther(PeerKind kind, uint32_t id, const PeerState* except);

  // nullptr if it is not here.
  PeerState* Find(PeerKind kind, uint32_t id) const;
  // Nobody hears it if that one is not here.
  void Send(PeerKind kind, uint32_t id, const FromMetadata& message) const;
  void SendToAllNodes(const FromMetadata& message) const;
  const std::map<uint64_t, std::shared_ptr<PeerState>>& all() const { return peers_; }

 private:
  std::map<uint64_t, std::shared_ptr<PeerState>> peers_;  // in order of arrival
  std::map<control::Peer*, uint64_t> arrivals_;           // for lookup only
  uint64_t next_arrival_ = 1;
};

}  // namespace storpool::metadata
