#include "lib/control/figures.h"

#include <algorithm>
#include <cmath>

namespace storpool::control {

LatencyCounts ToMessage(const Latencies& latencies) {
  size_t first = 0, end = Latencies::kBuckets;
  while (end > 0 && latencies.counts[end - 1] == 0) --end;
  while (first < end && latencies.counts[first] == 0) ++first;
  LatencyCounts message;
  message.set_first_bucket(static_cast<uint32_t>(first));
  for (size_t i = first; i < end; ++i) message.add_counts(latencies.counts[i]);
  message.set_sum_ns(latencies.sum_ns);
  return message;
}

TrafficCounts ToMessage(const Traffic& traffic) {
  TrafficCounts message;
  *message.mutable_reads() = ToMessage(traffic.reads);
  *message.mutable_writes() = ToMessage(traffic.writes);
  message.set_read_bytes(traffic.read_bytes);
  message.set_written_bytes(traffic.written_bytes);
  message.set_errors(traffic.errors);
  return message;
}

Latencies ToLatencies(const LatencyCounts& message) {
  Latencies latencies;
  size_t bucket = message.first_bucket();
  for (const uint64_t count : message.counts()) {
    if (bucket >= Latencies::kBuckets) break;
    latencies.counts[bucket++] = count;
  }
  latencies.sum_ns = message.sum_ns();
  return latencies;
}

Traffic ToTraffic(const TrafficCounts& message) {
  return {ToLatencies(message.reads()), ToLatencies(message.writes()), message.read_bytes(),
          message.written_bytes(), message.errors()};
}

uint64_t PerSecond(uint64_t count, Duration span) {
  constexpr double kMax = 1e18;
  const double seconds = static_cast<double>(std::max<int64_t>(span.nanos(), 1)) / 1e9;
  return static_cast<uint64_t>(std::min(std::ceil(static_cast<double>(count) / seconds), kMax));
}

Rates RatesOf(const Traffic& traffic, Duration span) {
  const auto micros = [](Duration time) {
    return static_cast<uint32_t>(std::clamp<int64_t>(time.nanos() / 1000, 0, UINT32_MAX));
  };
  Rates rates;
  rates.set_reads_per_second(PerSecond(traffic.reads.count(), span));
  rates.set_writes_per_second(PerSecond(traffic.writes.count(), span));
  rates.set_read_bytes_per_second(PerSecond(traffic.read_bytes, span));
  rates.set_written_bytes_per_second(PerSecond(traffic.written_bytes, span));
  rates.set_read_us(micros(traffic.reads.Mean()));
  rates.set_write_us(micros(traffic.writes.Mean()));
  rates.set_read_p99_us(micros(traffic.reads.Percentile(99)));
  rates.set_write_p99_us(micros(traffic.writes.Percentile(99)));
  return rates;
}

}  // namespace storpool::control
