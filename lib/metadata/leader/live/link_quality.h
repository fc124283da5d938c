// Which links lose packets, or have too long a round trip (design 6.7). Pure.
//
// Rules: a round trip counts by its least over 20 s, which load does not raise. Loss counts if it
// goes on for a while: one outage also causes retransmissions.
#pragma once

#include <cstdint>
#include <deque>
#include <map>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/delay_log.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class LinkQuality {
 public:
  static constexpr uint32_t kRoundTripUsMax = 5000;
  static constexpr uint32_t kLostPerMilleMax = 10;

  void Heard(Part daemon, const Delays& delays, Instant now);
  // Forgets links that are not reported any more.
  void Tick(Instant now);

  // The links above the limits: in microseconds, and in thousandths of the segments sent.
  std::map<Part, uint32_t> LongRoundTrips(Instant now) const;
  std::map<Part, uint32_t> Losses(Instant now) const;

 private:
  // A few seconds of reports.
  struct Slice {
    Instant began;
    uint32_t round_trips = 0;
    uint32_t least_us = UINT32_MAX;
    uint64_t segments = 0;
    uint64_t retransmitted = 0;
  };

  std::map<Part, std::deque<Slice>> links_;
  Instant next_sweep_;
};

}  // namespace storpool::metadata
