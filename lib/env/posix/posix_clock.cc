#include "lib/env/posix/posix_clock.h"

#ifdef __x86_64__
#include <cpuid.h>
#endif

#include <ctime>
#include <fstream>

namespace storpool::env {

Instant PosixClock::Now() const {
  timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return Instant::FromNanos(int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec);
}

int64_t PosixClock::WallSeconds() const { return time(nullptr); }

// The time in which its cgroup was throttled is part of it.
Duration PosixClock::WaitedForProcessor() const {
  int64_t ran_ns = 0, waited_ns = 0;
  std::ifstream("/proc/thread-self/schedstat") >> ran_ns >> waited_ns;
  return Duration::Nanos(waited_ns);
}

bool PosixClock::MayStandStill() {
#ifdef __x86_64__
  // Processors leave this bit clear; hypervisors set it.
  constexpr unsigned kHypervisor = 1u << 31;
  unsigned eax = 0, ebx = 0, ecx = 0, edx = 0;
  return __get_cpuid(1, &eax, &ebx, &ecx, &edx) == 0 || (ecx & kHypervisor) != 0;
#else
  return true;
#endif
}

}  // namespace storpool::env
