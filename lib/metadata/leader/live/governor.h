// How fast disks may work in the background (design 6.10): a pure object fed with what clients say
// of their requests, and with the time.
//
// Rules: the p99 of reads, and that of writes, are compared with what they are without such work.
// The pace is halved when one is half as high again, and rises when both are within a quarter: fast
// until it has first hurt, then slowly, so that few seconds are spent above what clients bear. What
// clients ask changes, so now and then, when slowing down does not help, and when load has fallen
// sharply, all work is held to measure anew.
#pragma once

#include <array>
#include <cstdint>

#include "lib/base/latencies.h"

namespace storpool::metadata {

class Governor {
 public:
  // Of each disk, in bytes a second. Work ends some day, whatever clients feel.
  static constexpr uint64_t kPaceMin = 2u << 20;
  static constexpr uint64_t kPaceFirst = 4u << 20;

  // What has ended at a client since its last heartbeat.
  void Heard(const Traffic& traffic, Instant now);
  // `fastest`: what the busiest disk does in the background, in bytes a second.
  void Tick(bool is_busy, uint64_t fastest, Instant now);
  // The rate that rebuilds get regardless of the pace; 0: none.
  void set_rebuild_rate(uint64_t bytes_per_second) { rebuild_rate_ = bytes_per_second; }

  // Whether clients would leave the disks that they use mostly idle, without background work.
  bool IsLoadLight(size_t disks) const;
  bool clients_are_active(Instant now) const { return now < clients_until_; }
  bool has_work() const { return phase_ != Phase::kIdle; }
  uint64_t pace() const { return pace_; }
  bool holds() const { return phase_ == Phase::kSettling || phase_ == Phase::kListening; }
  // The worse p99, of that without work; 0: it is not known.
  uint32_t latency_percent() const { return phase_ == Phase::kIdle ? 0 : latency_percent_; }

 private:
  // Settling: what is heard may still be of before the hold.
  enum class Phase : uint8_t { kIdle, kWorking, kSettling, kListening };

  void MeasureLoad(const Traffic& heard, Duration span);
  void LearnQuiet(const Traffic& heard);
  void Judge(const Traffic& heard, uint64_t fastest, Instant now);

  Phase phase_ = Phase::kIdle;
  uint64_t pace_ = kPaceFirst;
  Traffic window_;
  Instant window_began_;
  Instant clients_until_;
  std::array<Duration, 2> quiet_p99_;     // of reads, of writes; zero: it is not known
  std::array<Duration, 2> quiet_median_;  // likewise
  // Requests in flight without background work: as last measured, and as estimated for now.
  double quiet_load_ = 0;
  double load_ = 0;
  bool was_light_ = false;        // in the last window without work; `quiet_load_` is an average
  bool has_load_fallen_ = false;  // so `quiet_load_` is probably out of date
  Instant follow_load_at_;
  uint64_t rebuild_rate_ = 0;
  Instant work_until_;
  Instant listen_at_;
  bool has_hurt_ = false;  // this work
  int cuts_ = 0;           // in a row
  uint32_t latency_percent_ = 0;
};

}  // namespace storpool::metadata
