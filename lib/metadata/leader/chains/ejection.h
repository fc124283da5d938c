// Which nodes are to go down, since they are gone (detection.h), and whom peers do not hear though
// metadata does (bad_links.h).
//
// Invariant: a node stays on the list until the log has that it is down, or it has joined again.
#pragma once

#include <cstdint>
#include <set>

#include "lib/base/types.h"
#include "lib/metadata/leader/chains/cut_watch.h"
#include "lib/metadata/leader/chains/detection.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Ejection {
 public:
  Ejection(const Context& context, const CutWatch& cuts)
      : context_(context),
        state_(context.state),
        cuts_(cuts),
        detection_(context.options.ejection) {}

  void Start(Instant now) { detection_.Start(now); }
  void OnHeard(uint32_t node) { detection_.Heard(node, context_.Now()); }
  void OnNodeHere(uint32_t node);
  void OnNodeGone(uint32_t node, bool refused);
  void OnSuspect(const PeerState& peer, const Suspect& message);
  void Tick(Instant now);

  const std::set<uint32_t>& ejected() const { return ejected_; }
  // The log has that these are down.
  void OnDown(const std::set<uint32_t>& nodes);

 private:
  void EjectGone(Instant now);

  const Context& context_;
  const State& state_;
  const CutWatch& cuts_;
  Detection detection_;
  std::set<uint32_t> ejected_;  // nodes that are to go down with the next command
};

}  // namespace storpool::metadata
