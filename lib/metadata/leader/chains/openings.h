// Opens the epochs of chains: when the coordinator of the newest name says that it can.
//
// Invariant: one OpenChains is in the log at a time, with all that can open by then.
#pragma once

#include <cstdint>
#include <map>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Openings {
 public:
  explicit Openings(const Context& context) : context_(context), state_(context.state) {}

  void OnReady(const PeerState& peer, const OpenReady& message);
  void OnApplied(const Events& events);
  void Decide();

 private:
  const Context& context_;
  const State& state_;
  std::map<uint32_t, OpenChains::One> ready_;  // chains that can open
  bool opening_ = false;                       // an OpenChains is in the log, not yet applied
};

}  // namespace storpool::metadata
