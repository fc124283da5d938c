// What nodes and clients have last said of their work, and some minutes of that of all clients.
//
// Always holds: what was said more than two seconds ago counts no more, but for starvation, which
// may be the reason.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/peers.h"
#include "storpool/v1/admin.pb.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Activities {
 public:
  static constexpr size_t kSamplesMax = 300;

  void Heard(PeerKind kind, uint32_t id, const Activity& activity, Instant now,
             int64_t wall_seconds);
  // It has registered: what it said before may be of another life.
  void Forget(PeerKind kind, uint32_t id) { last_.erase({kind, id}); }
  // Once a second: takes a sample.
  void Sample(Instant now, int64_t wall_seconds);

  const std::deque<TrafficListAnswer::Sample>& samples() const { return samples_; }
  // Those that work; as of the last sample.
  const std::map<uint32_t, Activity::OfDisk>& disks() const { return disks_; }
  // Of all clients that use them.
  std::map<uint64_t, Rates> Volumes(Instant now) const;
  // Of all disks together, over the last ten seconds or so.
  uint64_t copied_bytes_per_second() const { return copied_bytes_per_second_; }
  uint32_t starved_percent(PeerKind kind, uint32_t id) const;
  // Of this daemon's clock.
  std::optional<int64_t> clock_ahead_seconds(PeerKind kind, uint32_t id) const;
  // Since the present work began, about.
  uint64_t copied_bytes() const { return copied_bytes_; }
  void ForgetCopies() { copied_bytes_ = 0; }

 private:
  struct Last {
    Activity activity;
    Instant at;
    int64_t clock_ahead_seconds = 0;
  };
  std::map<std::pair<PeerKind, uint32_t>, Last> last_;
  std::map<uint32_t, Activity::OfDisk> disks_;
  std::deque<TrafficListAnswer::Sample> samples_;
  uint64_t copied_bytes_per_second_ = 0;
  uint64_t copied_bytes_ = 0;
};

}  // namespace storpool::metadata
