// Measures connections to nodes: round trips, waits and retransmissions (design 6.7). Pure.
//
// Invariants: a wait is reported only for a peer that takes part in pings, which older releases do
// not, and never for the time in which that peer has chosen not to read. Nothing is allocated.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <utility>

#include "lib/base/limits.h"
#include "lib/base/types.h"
#include "lib/env/stream.h"

namespace storpool::link {

// Of all connections of one reactor to one node, since the last heartbeat.
struct LinkFigures {
  uint32_t round_trip_us = 0;  // the shortest; 0: none was measured
  uint32_t longest_ms = 0;
  uint32_t segments = 0;
  uint32_t retransmitted = 0;

  bool operator==(const LinkFigures&) const = default;
};

class FiguresByNode {
 public:
  LinkFigures& Of(NodeId node) { return all_[node.value()]; }

  // Moves them to a message Delays, which this layer does not know.
  void TakeInto(auto& delays) {
    for (uint32_t node = 0; node < all_.size(); ++node) {
      const LinkFigures figures = std::exchange(all_[node], {});
      Recent& recent = recent_[node];
      if (++recent.age > kLostReportsMax || figures.longest_ms >= recent.longest_ms) {
        recent = {figures.longest_ms, 0};
      }
      if (figures == LinkFigures()) continue;
      auto& link = *delays.add_links();
      link.set_node(node);
      link.set_round_trip_us(figures.round_trip_us);
      link.set_longest_ms(figures.longest_ms);
      link.set_segments(figures.segments);
      link.set_retransmitted(figures.retransmitted);
    }
  }

  // After a new registration: the last heartbeats may have been lost with the link to metadata.
  void RepeatWaits() {
    for (uint32_t node = 0; node < all_.size(); ++node) {
      all_[node].longest_ms = std::max(all_[node].longest_ms, recent_[node].longest_ms);
    }
  }

 private:
  static constexpr uint32_t kLostReportsMax = 5;
  struct Recent {
    uint32_t longest_ms = 0;
    uint32_t age = 0;  // in heartbeats
  };

  std::array<LinkFigures, kNodeIdMax + 1> all_;
  std::array<Recent, kNodeIdMax + 1> recent_;
};

// Of one connection. The connecting side pings once a tick, and the other side answers.
class LinkMeter {
 public:
  // Numbers of keep-alive frames. A ping's is odd, and its answer's one more.
  static constexpr uint64_t kNotReading = 2;
  static bool IsPing(uint64_t number) { return number % 2 == 1; }

  explicit LinkMeter(Duration tick) : tick_(tick) {}

  // Returns its number.
  uint64_t Ping(Instant now);
  void OnPing(Instant now, LinkFigures& figures);
  // Also for kNotReading.
  void OnAnswer(uint64_t number, Instant now, LinkFigures& figures);
  void OnTick(const env::TransportFigures& transport, Instant now, LinkFigures& figures);
  void NoteWait(Instant now, LinkFigures& figures) const;

 private:
  const Duration tick_;
  bool takes_part_ = false;
  Instant pinged_at_;
  std::optional<Instant> waits_since_;  // for an answer, or for the next ping
  Instant excused_until_;
  env::TransportFigures transport_;  // at the last tick
};

}  // namespace storpool::link
