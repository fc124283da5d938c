// The events that wait for the owner of a watch. Any thread.
//
// Invariant: the descriptor is readable exactly while events wait, and their number is bounded.
#pragma once

#include <sys/eventfd.h>

#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "bindings/c/storpool_health.h"
#include "lib/env/posix/descriptor.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::capi {

struct Event {
  sp_event_type type;
  std::string text;
  std::optional<Finding> finding = {};
  std::string volume = {}, global_id = {};
  uint64_t size_bytes = 0;
};

class EventQueue {
 public:
  static constexpr size_t kEventsMax = 10'000;

  // Negative if the process has no free descriptor.
  int fd() const { return ready_.fd(); }

  void Push(Event event) {
    const std::lock_guard lock(mutex_);
    if (events_.size() == kEventsMax) {
      events_ = {{SP_EVENTS_LOST, "events were dropped, because nobody took them"}};
    }
    events_.push_back(std::move(event));
    eventfd_write(fd(), 1);
  }

  std::optional<Event> Pop() {
    const std::lock_guard lock(mutex_);
    if (events_.empty()) return std::nullopt;
    Event event = std::move(events_.front());
    events_.pop_front();
    eventfd_t ignored = 0;
    if (events_.empty()) eventfd_read(fd(), &ignored);
    return event;
  }

 private:
  const env::Descriptor ready_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex_;  // guards events_
  std::deque<Event> events_;
};

}  // namespace storpool::capi
