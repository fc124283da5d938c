#include "lib/metadata/leader/live/activities.h"

#include <algorithm>

#include "lib/control/figures.h"

namespace storpool::metadata {
namespace {

constexpr Duration kActivityLasts = Duration::Seconds(2);

// Counts add up; of times the worse one stands for both.
void AddRates(const Rates& more, Rates& sum) {
  sum.set_reads_per_second(sum.reads_per_second() + more.reads_per_second());
  sum.set_writes_per_second(sum.writes_per_second() + more.writes_per_second());
  sum.set_read_bytes_per_second(sum.read_bytes_per_second() + more.read_bytes_per_second());
  sum.set_written_bytes_per_second(sum.written_bytes_per_second() +
                                   more.written_bytes_per_second());
  sum.set_read_us(std::max(sum.read_us(), more.read_us()));
  sum.set_write_us(std::max(sum.write_us(), more.write_us()));
  sum.set_read_p99_us(std::max(sum.read_p99_us(), more.read_p99_us()));
  sum.set_write_p99_us(std::max(sum.write_p99_us(), more.write_p99_us()));
}

}  // namespace

void Activities::Heard(PeerKind kind, uint32_t id, const Activity& activity, Instant now,
                       int64_t wall_seconds) {
  const int64_t its_seconds = std::clamp<int64_t>(activity.now_seconds(), 0, INT64_MAX / 2);
  last_[{kind, id}] = {activity, now, its_seconds - wall_seconds};
}

void Activities::Sample(Instant now, int64_t wall_seconds) {
  Traffic all;
  Rates rates;
  uint64_t copied = 0;
  disks_.clear();
  for (const auto& [who, last] : last_) {
    if (now - last.at > kActivityLasts) continue;
    for (const Activity::OfDisk& disk : last.activity.disks()) {
      disks_[disk.disk()] = disk;
      copied += disk.copied_bytes_per_second();
    }
    for (const Activity::OfVolume& volume : last.activity.volumes())
      AddRates(volume.rates(), rates);
    if (last.activity.has_traffic()) all += control::ToTraffic(last.activity.traffic());
  }
  const Rates times = control::RatesOf(all, kActivityLasts);
  rates.set_read_us(times.read_us());
  rates.set_write_us(times.write_us());
  rates.set_read_p99_us(times.read_p99_us());
  rates.set_write_p99_us(times.write_p99_us());
  if (samples_.size() == kSamplesMax) samples_.pop_front();
  TrafficListAnswer::Sample& sample = samples_.emplace_back();
  sample.set_at_seconds(wall_seconds);
  *sample.mutable_rates() = rates;
  copied_bytes_ += copied;
  // What a rebuild of an hour ago has left of the mean says nothing of this one.
  const bool is_anew = copied_bytes_per_second_ < copied / 8;
  copied_bytes_per_second_ = is_anew ? copied : (copied_bytes_per_second_ * 7 + copied) / 8;
}

std::map<uint64_t, Rates> Activities::Volumes(Instant now) const {
  std::map<uint64_t, Rates> volumes;
  for (const auto& [who, last] : last_) {
    if (now - last.at > kActivityLasts) continue;
    for (const Activity::OfVolume& one : last.activity.volumes())
      AddRates(one.rates(), volumes[one.volume()]);
  }
  return volumes;
}

uint32_t Activities::starved_percent(PeerKind kind, uint32_t id) const {
  const auto last = last_.find({kind, id});
  return last == last_.end() ? 0 : last->second.activity.starved_percent();
}

std::optional<int64_t> Activities::clock_ahead_seconds(PeerKind kind, uint32_t id) const {
  const auto last = last_.find({kind, id});
  return last == last_.end() ? std::nullopt : std::optional(last->second.clock_ahead_seconds);
}

}  // namespace storpool::metadata
