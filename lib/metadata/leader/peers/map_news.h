// Tells peers what has changed in the sections of the cluster map that they follow (sections.h).
//
// Invariant: every peer gets the newest of what it follows in the end. A client that gets many
// attachments each time is told once of many changes.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "lib/env/reactor.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class MapNews {
 public:
  explicit MapNews(const Context& context)
      : context_(context), state_(context.state), push_(context.reactor, [this] { Push(); }) {}

  void OnApplied(const Events& events);
  void OnSubscribe(PeerState& peer, const Subscribe& message);
  // A client says which version of its attachments it has.
  void OnHeartbeat(uint32_t client, const Heartbeat& message);
  // What could not be told may be by now.
  void AskAgain();
  // Every turn.
  void Push();

 private:
  void Send(PeerState& peer, std::vector<Section> sections);

  const Context& context_;
  const State& state_;
  std::set<std::string> news_;  // sections with a new version
  env::Timer push_;             // what some client was not told yet
};

}  // namespace storpool::metadata
