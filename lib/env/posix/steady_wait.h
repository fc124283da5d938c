// Waits on a condition variable by the monotonic clock.
//
// Some builds of libstdc++ convert the deadline to the wall clock. A wait then grows when that
// clock is set back, and one without an end overflows.
#pragma once

#include <pthread.h>

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <ctime>
#include <mutex>

namespace storpool::env {

// Returns `holds()`, once that is true or the deadline has passed.
bool WaitUntil(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
               std::chrono::steady_clock::time_point deadline, const auto& holds) {
  const auto since = deadline.time_since_epoch();
  const auto seconds = std::chrono::floor<std::chrono::seconds>(since);
  const timespec end = {.tv_sec = seconds.count(), .tv_nsec = (since - seconds).count()};
  while (!holds()) {
    if (pthread_cond_clockwait(changed.native_handle(), lock.mutex()->native_handle(),
                               CLOCK_MONOTONIC, &end) == ETIMEDOUT) {
      return holds();
    }
  }
  return true;
}

bool WaitFor(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
             std::chrono::nanoseconds time, const auto& holds) {
  return WaitUntil(changed, lock, std::chrono::steady_clock::now() + time, holds);
}

}  // namespace storpool::env
