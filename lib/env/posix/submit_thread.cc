#include "lib/env/posix/submit_thread.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace storpool::env {

SubmitThread::SubmitThread(size_t capacity, Submit submit)
    : submit_(std::move(submit)), slots_(capacity) {
  sem_init(&wake_, 0, 0);
  thread_ = std::thread([this] { Loop(); });
}

SubmitThread::~SubmitThread() {
  stop_ = true;
  sem_post(&wake_);
  thread_.join();
  sem_destroy(&wake_);
}

void SubmitThread::Wake() {
  published_.store(pushed_, std::memory_order_release);
  sem_post(&wake_);
}

void SubmitThread::Loop() {
  pthread_setname_np(pthread_self(), "disk-submit");
  for (uint64_t next = 0; !stop_;) {
    const uint64_t waiting = published_.load(std::memory_order_acquire) - next;
    if (waiting == 0) {
      sem_wait(&wake_);
      continue;
    }
    const size_t first = next % slots_.size();
    const size_t count = std::min<size_t>(waiting, slots_.size() - first);
    const size_t taken = submit_(std::span(slots_).subspan(first, count));
    next += taken;
    submitted_.store(next, std::memory_order_release);
    if (taken < count) ++short_submits_;
    if (taken == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

}  // namespace storpool::env
