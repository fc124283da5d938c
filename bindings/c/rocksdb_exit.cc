#include "bindings/c/rocksdb_exit.h"

#include <dlfcn.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <iostream>

#include "bindings/c/host.h"

namespace storpool::capi {
namespace {

std::atomic<bool> is_exiting = false;
int exit_status = 0;

// RocksDB has a static timer, whose destructor waits for a thread that a forked child does not
// have. No public call avoids it, so such a child ends just before. Creating the timer when the
// library is loaded puts that moment after all of the program's own exit handlers.
const struct ChildExit {
  ChildExit() {
    void* const timer = dlsym(RTLD_DEFAULT, "_ZN7rocksdb21PeriodicTaskScheduler7DefaultEv");
    if (timer != nullptr) reinterpret_cast<void* (*)()>(timer)();
  }
  ~ChildExit() {
    if (!is_exiting || !IsForked()) return;
    std::cout.flush();
    std::clog.flush();
    std::fflush(nullptr);
    _exit(exit_status);
  }
} child_exit;

}  // namespace

void WatchForExit() {
  const auto note = [](int status, void*) {
    exit_status = status;
    is_exiting = true;
  };
  [[maybe_unused]] static const int registered = on_exit(note, nullptr);
}

bool IsExiting() { return is_exiting; }

}  // namespace storpool::capi
