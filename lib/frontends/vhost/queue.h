// A running virtqueue: starts its requests on the disk and answers them in order. Reactor thread
// only.
//
// Invariant: once the queue is destroyed, none of its requests touches guest memory. Those that are
// unanswered stay in the ring for the next queue.
#pragma once

#include "absl/status/status.h"
#include "lib/frontends/vhost/disk.h"
#include "lib/frontends/vhost/ring.h"

namespace storpool::vhost {

class Queue {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // Answer has work to do.
    virtual void Wake() = 0;
    // May destroy the queue.
    virtual void Close(const absl::Status& reason) = 0;
  };

  // All references outlive the queue.
  Queue(Owner& owner, Disk& disk, GuestMemory& memory, const RingLayout& layout, bool event_index)
      : owner_(owner), disk_(disk), memory_(memory), ring_(memory, layout, event_index) {}
  Queue(const Queue&) = delete;
  Queue& operator=(const Queue&) = delete;
  ~Queue();

  void Kick() { kicked_ = true; }
  // Starts the waiting requests. False: some must wait, so call again later.
  bool Start();
  // Also continues the oldest request with its next piece. Returns whether the guest is to be
  // interrupted.
  bool Answer();
  void OnDone(const Request& request, const absl::Status& status);

  bool idle() const { return oldest_ == nullptr; }
  Ring& ring() { return ring_; }

 private:
  bool StartOne();
  void RunPiece(Request& request);

  Owner& owner_;
  Disk& disk_;
  GuestMemory& memory_;
  Ring ring_;
  bool kicked_ = true;  // a former process may have consumed the kick
  Request* oldest_ = nullptr;
  Request* youngest_ = nullptr;
};

}  // namespace storpool::vhost
