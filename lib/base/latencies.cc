#include "lib/base/latencies.h"

#include <numeric>

namespace storpool {

Duration Latencies::EndOf(size_t bucket) {
  return Duration::Micros(
      static_cast<int64_t>((kPerOctave + bucket % kPerOctave) << (bucket / kPerOctave + 1)));
}

Latencies& Latencies::operator+=(const Latencies& other) {
  for (size_t i = 0; i < kBuckets; ++i) counts[i] += other.counts[i];
  sum_ns += other.sum_ns;
  return *this;
}

Latencies Latencies::Since(const Latencies& earlier) const {
  Latencies since;
  for (size_t i = 0; i < kBuckets; ++i) since.counts[i] = counts[i] - earlier.counts[i];
  since.sum_ns = sum_ns - earlier.sum_ns;
  return since;
}

uint64_t Latencies::count() const {
  return std::accumulate(counts.begin(), counts.end(), uint64_t{0});
}

Duration Latencies::Mean() const {
  const uint64_t all = count();
  return Duration::Nanos(all == 0 ? 0 : static_cast<int64_t>(sum_ns / all));
}

// As if those of a bucket were spread evenly over it.
Duration Latencies::Percentile(uint32_t percent) const {
  double left = static_cast<double>(count()) * percent / 100;
  for (size_t i = 0; i < kBuckets; ++i) {
    const auto here = static_cast<double>(counts[i]);
    if (here > 0 && left <= here) {
      const Duration begin = i == 0 ? Duration() : EndOf(i - 1);
      const auto width_ns = static_cast<double>((EndOf(i) - begin).nanos());
      return begin + Duration::Nanos(static_cast<int64_t>(width_ns * left / here));
    }
    left -= here;
  }
  return {};
}

Traffic& Traffic::operator+=(const Traffic& other) {
  reads += other.reads;
  writes += other.writes;
  read_bytes += other.read_bytes;
  written_bytes += other.written_bytes;
  errors += other.errors;
  return *this;
}

Traffic Traffic::Since(const Traffic& earlier) const {
  return {reads.Since(earlier.reads), writes.Since(earlier.writes), read_bytes - earlier.read_bytes,
          written_bytes - earlier.written_bytes, errors - earlier.errors};
}

}  // namespace storpool
