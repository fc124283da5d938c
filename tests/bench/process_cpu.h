// CPU time, wake-ups and device bytes of processes, from /proc.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>

namespace storpool::bench {

// Nanoseconds that all threads of these processes have run so far; of one that is gone: nothing.
uint64_t CpuNanos(std::span<const pid_t> pids);
// The same by thread id.
std::map<std::string, uint64_t> ThreadCpuNanos(std::span<const pid_t> pids);
// How often their threads have gone to sleep, waiting for something: each costs a wake-up.
uint64_t Sleeps(std::span<const pid_t> pids);

// What they have had read from devices and written to them; files in memory do not count.
struct DeviceBytes {
  uint64_t read = 0;
  uint64_t written = 0;
  bool operator==(const DeviceBytes&) const = default;
};
DeviceBytes DeviceBytesOf(std::span<const pid_t> pids);

// Whether they leave devices and processors alone while `wait` runs. Work on files in memory shows
// only as CPU time; less than kRestCpuNanos is that of heartbeats.
inline constexpr uint64_t kRestCpuNanos = 10'000'000;
bool RestDuring(std::span<const pid_t> pids, const std::function<void()>& wait);

}  // namespace storpool::bench
