// Counts of requests as messages, and back.
//
// Always holds: any message gives counts; what lies beyond the last bucket is left out.
#pragma once

#include "lib/base/latencies.h"
#include "storpool/v1/figures.pb.h"

namespace storpool::control {

// Heartbeats that follow each other more closely say nothing of rates.
inline constexpr Duration kActivitySpanMin = Duration::Millis(500);

LatencyCounts ToMessage(const Latencies& latencies);
TrafficCounts ToMessage(const Traffic& traffic);
Latencies ToLatencies(const LatencyCounts& message);
Traffic ToTraffic(const TrafficCounts& message);

// Rounded up: what happens at all is not 0.
uint64_t PerSecond(uint64_t count, Duration span);
// Of what has ended within `span`.
Rates RatesOf(const Traffic& traffic, Duration span);

}  // namespace storpool::control
