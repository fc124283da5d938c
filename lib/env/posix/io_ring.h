// The part of io_uring that disks and drivers need: one thread queues requests, and takes what came
// of them. By system calls; liburing of Debian 12 has no commands for drivers.
//
// Invariant: kernel work for this ring runs only within Enter, never as a signal that interrupts
// the thread's other calls. The exception is a ring from OpenShared.
#pragma once

#include <linux/io_uring.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::env {

class IoRing {
 public:
  struct Answer {
    uint64_t tag = 0;
    int32_t result = 0;  // negative: an errno
  };

  // For at most `entries` requests at once, all of them from the thread that calls this. The driver
  // of NVMe wants `long_answers`.
  static absl::StatusOr<std::unique_ptr<IoRing>> Open(uint32_t entries, bool long_answers = false);
  // One thread calls Queue, HandOver and Take; another one calls Submit. Kernel work for the ring
  // runs on the second thread and on its workers, which no other thread shares.
  static absl::StatusOr<std::unique_ptr<IoRing>> OpenShared(uint32_t entries);
  IoRing(const IoRing&) = delete;
  IoRing& operator=(const IoRing&) = delete;
  ~IoRing();

  // Becomes readable when Enter has something to do.
  int event_fd() const { return event_.fd(); }
  // Answers make it readable no more: for who always waits for them in Enter.
  void Silence();

  // Queues a request, all zeroes, which the caller fills in.
  io_uring_sqe& Queue();
  // Queues a command for the driver behind `file`.
  template <class Body>
  void Queue(int file, uint32_t operation, const Body& body, uint64_t tag) {
    static_assert(sizeof(Body) <= kBodyBytes);
    Queue(file, operation, &body, sizeof(body), tag);
  }
  // Submits what was queued, and waits until so many answers are there, or a signal comes. What the
  // kernel has not taken stays queued, and makes the event readable.
  void Enter(uint32_t answers);
  // What is queued is left to Submit, which returns how many of `count` the kernel has taken.
  void HandOver() { queued_ = 0; }
  size_t Submit(size_t count) const;
  // False: there is none.
  bool Take(Answer& answer);
  // Nothing is queued that was not submitted.
  bool idle() const { return queued_ == 0; }

 private:
  static constexpr size_t kEntryBytes = 128;
  static constexpr size_t kBodyBytes = 80;

  struct Mapping {
    void* at = nullptr;
    size_t size_bytes = 0;
  };

  IoRing(int ring, int event) : ring_(ring), event_(event) {}
  static absl::StatusOr<std::unique_ptr<IoRing>> SetUp(uint32_t entries, uint32_t flags);
  absl::Status Map(const io_uring_params& params);
  void Queue(int file, uint32_t operation, const void* body, size_t size_bytes, uint64_t tag);

  const Descriptor ring_;
  const Descriptor event_;
  Mapping rings_, entries_;
  std::atomic<uint32_t>* queue_tail_ = nullptr;
  std::atomic<uint32_t>* queue_flags_ = nullptr;
  uint32_t queue_mask_ = 0;
  std::atomic<uint32_t>* answers_head_ = nullptr;
  std::atomic<uint32_t>* answers_tail_ = nullptr;
  std::atomic<uint32_t>* answers_flags_ = nullptr;
  uint32_t answers_mask_ = 0;
  const io_uring_cqe* answers_ = nullptr;
  uint32_t answer_stride_ = 1;
  uint32_t queued_ = 0;
};

}  // namespace storpool::env
