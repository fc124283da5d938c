// Turns SIGINT, SIGTERM and SIGHUP into a request to stop, so that a long command can clean up. The
// same signal a second time ends the process. Only one guard exists at a time.
#pragma once

#include <signal.h>

#include <map>

namespace storpool::cli {

class InterruptGuard {
 public:
  InterruptGuard();
  InterruptGuard(const InterruptGuard&) = delete;
  InterruptGuard& operator=(const InterruptGuard&) = delete;
  ~InterruptGuard();

  // Any thread.
  static bool interrupted();

 private:
  std::map<int, struct sigaction> previous_;
};

}  // namespace storpool::cli
