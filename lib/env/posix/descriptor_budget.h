// The budget of file descriptors that all listeners of a process share.
//
// Linux always hands out the lowest free number. Listeners refuse connections that get one of the
// highest numbers, so those stay available for disks, files and outgoing connections.
#pragma once

#include <sys/resource.h>

#include <algorithm>

namespace storpool::env {

inline constexpr char kOutOfDescriptors[] =
    "too many open files; close unused connections, or raise the limit (LimitNOFILE, ulimit -n)";

// Whether an incoming connection must give up `fd`.
inline bool IsReservedDescriptor(int fd) {
  constexpr rlim_t kReserveMax = 1024;
  rlimit limit = {};
  getrlimit(RLIMIT_NOFILE, &limit);
  return static_cast<rlim_t>(fd) >= limit.rlim_cur - std::min(limit.rlim_cur / 4, kReserveMax);
}

// For daemons only: the host of the library may use select(), which needs the low soft limit.
inline void RaiseDescriptorLimit() {
  constexpr rlim_t kWanted = 65536;
  rlimit limit = {};
  getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = std::clamp(kWanted, limit.rlim_cur, limit.rlim_max);
  setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace storpool::env
