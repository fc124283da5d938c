// Submits those requests of one disk whose submission may sleep. Their completions still go from
// the kernel straight to the reactor.
//
// Invariants: requests are submitted in order; the reactor's calls neither allocate, lock nor wait.
#pragma once

#include <libaio.h>
#include <semaphore.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <span>
#include <thread>
#include <vector>

namespace storpool::env {

class SubmitThread {
 public:
  // Runs on the thread. Returns how many requests it has consumed; the rest are offered again.
  using Submit = std::function<size_t(std::span<iocb*> requests)>;

  // The caller never has more than `capacity` requests in flight.
  SubmitThread(size_t capacity, Submit submit);
  // Waits for a submission in progress, and drops the remaining requests.
  ~SubmitThread();

  void Push(iocb* request) { slots_[pushed_++ % slots_.size()] = request; }
  // Hands over what was pushed.
  void Wake();
  bool idle() const { return submitted_.load(std::memory_order_acquire) == pushed_; }
  uint64_t short_submits() const { return short_submits_.load(std::memory_order_relaxed); }

 private:
  void Loop();

  const Submit submit_;
  std::vector<iocb*> slots_;  // a ring
  uint64_t pushed_ = 0;       // reactor only
  std::atomic<uint64_t> published_ = 0;
  std::atomic<uint64_t> submitted_ = 0;
  std::atomic<uint64_t> short_submits_ = 0;
  std::atomic<bool> stop_ = false;
  sem_t wake_ = {};
  std::thread thread_;
};

}  // namespace storpool::env
