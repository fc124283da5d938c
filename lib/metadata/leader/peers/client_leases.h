// Ends the leases of client ids whose holders have left or fallen silent (design 5.9).
//
// Invariants: silence counts only while this leader runs and hears some node, so a stalled or
// isolated leader ends no lease. No peer stays registered under an id that is free.
#pragma once

#include <cstdint>
#include <map>

#include "lib/base/limits.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class ClientLeases {
 public:
  // The silence that ends a lease, and the shorter one once its connection has closed.
  static constexpr Duration kSilence = Duration::Seconds(30);
  static constexpr Duration kSilenceAfterClose = Duration::Millis(kClientReturnMs);

  explicit ClientLeases(const Context& context) : context_(context), state_(context.state) {}

  void OnLeaving(const PeerState& peer);
  void OnApplied(const Command& command, const Events& events);
  void Tick(Instant now);

 private:
  struct Watch {
    Instant last_heard;
    Duration silence;
    bool is_proposed = false;  // an EndLease is in the log
  };

  void End(const ClientRecord& client);
  void FreeIfFenced(uint32_t client);
  void Dismiss(const EndLease& ended);

  const Context& context_;
  const State& state_;
  std::map<uint32_t, Watch> watches_;  // by client
};

}  // namespace storpool::metadata
