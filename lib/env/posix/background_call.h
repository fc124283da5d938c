// Runs one call on a thread of its own, because it may never return: open(2) of a dead drive, or
// stat(2) on a file system that hangs.
//
// Invariants: nothing here waits longer than it is told to, not even the destructor. A result that
// nobody takes is destroyed whenever it arrives.
#pragma once

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "lib/base/types.h"

namespace storpool::env {

template <class Result>
class BackgroundCall {
 public:
  // `call` must own everything that it uses.
  explicit BackgroundCall(std::function<Result()> call) {
    const auto task = std::make_shared<std::packaged_task<Result()>>(std::move(call));
    result_ = task->get_future();
    try {
      std::thread([task] { (*task)(); }).detach();
    } catch (const std::system_error&) {
      (*task)();  // the process is out of threads: blocking is better than aborting
    }
  }

  bool HasEnded(Duration patience = {}) const {
    return result_.wait_for(std::chrono::nanoseconds(patience.nanos())) ==
           std::future_status::ready;
  }
  // Once, when it has ended.
  Result Take() { return result_.get(); }

 private:
  std::future<Result> result_;
};

}  // namespace storpool::env
