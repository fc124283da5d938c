#include "lib/metadata/leader/live/link_quality.h"

#include <algorithm>

#include "lib/base/limits.h"

namespace storpool::metadata {
namespace {

constexpr Duration kSlice = Duration::Seconds(5);
constexpr Duration kLossWindow = Duration::Seconds(60);
constexpr Duration kRoundTripWindow = Duration::Seconds(20);
constexpr uint32_t kRoundTripsMin = 15;
constexpr uint32_t kLossySlicesMin = 3;
constexpr uint64_t kRetransmissionsMin = 10;

bool IsLossy(uint64_t segments, uint64_t retransmitted) {
  return retransmitted > 0 && retransmitted * 1000 >= segments * LinkQuality::kLostPerMilleMax;
}

}  // namespace

void LinkQuality::Heard(Part daemon, const Delays& delays, Instant now) {
  for (const Delays::OfLink& link : delays.links()) {
    if (link.node() > kNodeIdMax) continue;
    std::deque<Slice>& slices = links_[Part::Link(daemon, link.node())];
    if (slices.empty() || now - slices.back().began >= kSlice) slices.push_back({now});
    Slice& slice = slices.back();
    slice.segments += link.segments();
    slice.retransmitted += link.retransmitted();
    if (link.round_trip_us() == 0) continue;
    ++slice.round_trips;
    slice.least_us = std::min(slice.least_us, link.round_trip_us());
  }
}

void LinkQuality::Tick(Instant now) {
  if (now < next_sweep_) return;
  next_sweep_ = now + kSlice;
  for (auto& [link, slices] : links_) {
    while (!slices.empty() && now - slices.front().began > kLossWindow) slices.pop_front();
  }
  std::erase_if(links_, [](const auto& one) { return one.second.empty(); });
}

std::map<Part, uint32_t> LinkQuality::LongRoundTrips(Instant now) const {
  std::map<Part, uint32_t> found;
  for (const auto& [link, slices] : links_) {
    Slice all;
    for (const Slice& slice : slices) {
      if (now - slice.began > kRoundTripWindow) continue;
      all.round_trips += slice.round_trips;
      all.least_us = std::min(all.least_us, slice.least_us);
    }
    if (all.round_trips >= kRoundTripsMin && all.least_us > kRoundTripUsMax) {
      found[link] = all.least_us;
    }
  }
  return found;
}

std::map<Part, uint32_t> LinkQuality::Losses(Instant now) const {
  std::map<Part, uint32_t> found;
  for (const auto& [link, slices] : links_) {
    // Only the lossy slices are summed, so that a busy time before the loss does not hide it.
    Slice all;
    uint32_t lossy = 0;
    for (const Slice& slice : slices) {
      if (now - slice.began > kLossWindow || !IsLossy(slice.segments, slice.retransmitted))
        continue;
      ++lossy;
      all.segments += std::max(slice.segments, slice.retransmitted);
      all.retransmitted += slice.retransmitted;
    }
    if (lossy < kLossySlicesMin || all.retransmitted < kRetransmissionsMin) continue;
    found[link] = static_cast<uint32_t>(all.retransmitted * 1000 / all.segments);
  }
  return found;
}

}  // namespace storpool::metadata
