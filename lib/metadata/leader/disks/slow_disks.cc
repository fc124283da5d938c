#include "lib/metadata/leader/disks/slow_disks.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_format.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kTimesSlower = 10;
constexpr Duration kPatience = Duration::Seconds(10);
// What was said counts for so long: a drive that answers nothing for longer is given up by its
// node.
constexpr Duration kCounts = Duration::Seconds(5);
constexpr size_t kOthersMin = 2;
// Told to leave, a disk is out, or its node gone, by then.
constexpr Duration kLeaves = Duration::Seconds(5);

// A few time slices of other processes.
constexpr uint32_t kHealthyLagUs = 8'000;

// A healthy drive may take so long: arms move, and caches are flushed.
uint32_t HealthyUs(const std::string& kind) { return kind == "hdd" ? 30'000 : 5'000; }

std::string DescribeSlowness(SlowDisk::Measure measure, uint32_t us, uint32_t others_us) {
  if (measure == SlowDisk::NODE_LAG) {
    return absl::StrFormat(
        "its node is slow: it reacts after %.1f ms, against %.1f ms on other nodes", us / 1000.0,
        others_us / 1000.0);
  }
  return absl::StrFormat("it is slow: a %s takes %.1f ms, against %.1f ms on similar disks",
                         measure == SlowDisk::READS ? "read" : "write", us / 1000.0,
                         others_us / 1000.0);
}

}  // namespace

void SlowDisks::Speed::Add(uint32_t us, Instant now) {
  if (us == 0) return;
  if (!known(now)) {
    last_us.fill(us);
    slow_since = Instant::Max();
  }
  last_us[next++ % last_us.size()] = us;
  at = now;
}

bool SlowDisks::Speed::known(Instant now) const { return at != Instant() && now - at <= kCounts; }

uint32_t SlowDisks::Speed::us() const { return *std::ranges::min_element(last_us); }

void SlowDisks::Heard(uint32_t node, const std::string& kind, const DiskRoom& room, Instant now) {
  Facts& disk = drives_[{room.disk(), false}];
  disk.node = node;
  disk.kind = kind;
  disk.speeds[SlowDisk::READS].Add(room.read_us(), now);
  disk.speeds[SlowDisk::WRITES].Add(room.write_us(), now);
  disk.speeds[SlowDisk::NODE_LAG].Add(room.lag_us(), now);
  if (!room.has_journal()) return;
  Facts& journal = drives_[{room.disk(), true}];
  journal.node = node;
  journal.kind = room.journal().device_class();
  journal.speeds[SlowDisk::READS].Add(room.journal_read_us(), now);
  journal.speeds[SlowDisk::WRITES].Add(room.journal_write_us(), now);
}

// Their median, the slower one of two.
std::optional<uint32_t> SlowDisks::OthersUs(const Facts& disk, Side side, Instant now) const {
  std::vector<uint32_t> others;
  for (const auto& [id, other] : drives_) {
    const bool counts = other.node != disk.node && other.kind == disk.kind;
    const Speed& speed = other.speeds[side];
    if (counts && speed.known(now)) others.push_back(speed.us());
  }
  if (others.size() < kOthersMin) return std::nullopt;
  const auto median = others.begin() + static_cast<ptrdiff_t>(others.size() / 2);
  std::ranges::nth_element(others, median);
  return *median;
}

SlowDisks::Slow SlowDisks::Judge(DriveId id, Facts& disk, Side side, Instant now) const {
  Speed& speed = disk.speeds[side];
  const uint32_t healthy_us = side == SlowDisk::NODE_LAG ? kHealthyLagUs : HealthyUs(disk.kind);
  std::optional<uint32_t> others_us;
  if (speed.known(now) && speed.us() > healthy_us) others_us = OthersUs(disk, side, now);
  const uint64_t enough_us =
      std::max<uint64_t>(healthy_us, uint64_t{others_us.value_or(0)} * kTimesSlower);
  if (!others_us || speed.us() <= enough_us) {
    speed.slow_since = Instant::Max();
    return {};
  }
  speed.slow_since = std::min(speed.slow_since, now);
  if (now - speed.slow_since < kPatience) return {};
  return Slow{.disk = id.first,
              .node = disk.node,
              .why = DescribeSlowness(side, speed.us(), *others_us),
              .enough_us = static_cast<uint32_t>(enough_us),
              .measure = side,
              .of_journal = id.second};
}

bool SlowDisks::OtherIsOut(uint32_t node, const std::set<uint32_t>& out_on, Instant now) const {
  return (now < told_until_ && told_node_ != node) ||
         std::ranges::any_of(out_on, [node](uint32_t other) { return other != node; });
}

bool SlowDisks::LooksSlow(uint32_t disk) const {
  const auto is_slow = [](const Speed& speed) { return speed.slow_since != Instant::Max(); };
  return std::ranges::any_of(drives_, [&](const auto& drive) {
    return drive.first.first == disk && std::ranges::any_of(drive.second.speeds, is_slow);
  });
}

void SlowDisks::NoteLeaving(uint32_t node, Instant now) {
  told_node_ = node;
  told_until_ = now + kLeaves;
}

SlowDisks::Slow SlowDisks::Tick(const std::set<uint32_t>& out_on,
                                const std::function<bool(uint32_t disk)>& can_spare, Instant now) {
  kept_.clear();
  for (auto& [id, disk] : drives_) {
    Slow slow;
    // The last one wins: a slow node makes its drives look slow, too.
    for (const Side side : {SlowDisk::READS, SlowDisk::WRITES, SlowDisk::NODE_LAG}) {
      if (const Slow verdict = Judge(id, disk, side, now); !verdict.why.empty()) slow = verdict;
    }
    if (slow.why.empty()) continue;
    if (OtherIsOut(disk.node, out_on, now) || !can_spare(slow.disk)) {
      kept_.push_back(slow);
      continue;
    }
    NoteLeaving(disk.node, now);
    // What is said of it from now on begins anew.
    std::erase_if(drives_, [&slow](const auto& drive) { return drive.first.first == slow.disk; });
    slow.why += "; it returns automatically when its latency recovers";
    if (slow.measure != SlowDisk::NODE_LAG) slow.why += ": check the drive and its cable";
    return slow;
  }
  return {};
}

}  // namespace storpool::metadata
