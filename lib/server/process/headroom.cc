#include "lib/server/process/headroom.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <list>
#include <mutex>
#include <system_error>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::server {
namespace {

bool CanOpenDescriptors(size_t count) {
  std::list<env::Descriptor> taken;
  while (taken.size() < count) {
    if (taken.emplace_back(eventfd(0, EFD_CLOEXEC)).fd() < 0) return false;
  }
  return true;
}

bool CanStartThreads(size_t count) {
  std::mutex gate;
  std::vector<std::jthread> threads;
  const std::lock_guard closed(gate);
  try {
    while (threads.size() < count) threads.emplace_back([&gate] { std::lock_guard pass(gate); });
  } catch (const std::system_error&) {
    return false;
  }
  return true;
}

}  // namespace

absl::Status CheckHeadroom(size_t servers) {
  // Nodes of one process connect to each other, and both ends of each connection are here.
  const size_t descriptors = 8 + 16 * servers + 2 * servers * servers;
  if (!CanOpenDescriptors(descriptors)) {
    return absl::UnavailableError(
        absl::StrCat("the process cannot open ", descriptors,
                     " more file descriptors; raise its limit (ulimit -n, LimitNOFILE=)"));
  }
  // gRPC sizes two pools by the number of processors.
  const size_t processors = std::clamp(std::thread::hardware_concurrency(), 4u, 32u);
  const size_t threads = 10 + processors * 3 / 2 + 4 * servers;
  if (!CanStartThreads(threads)) {
    return absl::UnavailableError(
        absl::StrCat("the process cannot start ", threads,
                     " more threads; raise its limits (ulimit -u and -v, TasksMax=)"));
  }
  return absl::OkStatus();
}

}  // namespace storpool::server
