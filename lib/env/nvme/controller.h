// An NVMe controller that this process drives, by vfio-pci. Its disks, which are ranges of its one
// namespace, have a pair of queues each. Any thread.
//
// Always holds: it ends once: when its last disk is closed, when it is given up, or when the kernel
// wants it back. A thread of its own then lets go of it, whatever reactors do, and it is not opened
// again before: no write of an earlier life lands in a later one.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/statusor.h"
#include "lib/env/nvme/queue_pair.h"
#include "lib/env/nvme/vfio_function.h"
#include "lib/env/posix/disk_place.h"

namespace storpool::env::nvme {

class Controller : public std::enable_shared_from_this<Controller> {
 public:
  // For one disk at a time.
  struct Seat {
    explicit Seat(int event_fd) : event(event_fd) {}
    const Descriptor event;
    std::unique_ptr<QueuePair> queues;
    bool is_made = false;  // on the drive
    bool is_taken = false;
    uint64_t begin_bytes = 0, end_bytes = 0;
  };
  struct Taken {
    std::shared_ptr<Controller> controller;
    Seat* seat;
  };

  // For a range of the drive at `address`, or all of it. Starts the drive if this process has not
  // yet. Blocks.
  static absl::StatusOr<Taken> Take(const std::string& address, const DiskPlace& place);
  // With commands under way the drive is given up, for all its disks: nothing else takes them back.
  void Leave(Seat& seat);

  const Identity& identity() const { return identity_; }
  // As those of Channel.
  absl::Status ended() const;
  void Check();
  void GiveUp(const absl::Status& why);

 private:
  Controller();
  absl::Status Start(const std::string& address);
  absl::StatusOr<std::unique_ptr<QueuePair>> MakeQueues(uint32_t slots);
  absl::Status SwitchOn(Duration pause);
  absl::Status Identify();
  absl::Status MakeSeats(std::unique_ptr<QueuePair> first);
  absl::StatusOr<Seat*> TakeSeat(const DiskPlace& place);
  absl::Status MakeOnDrive(Seat& seat, uint32_t number);
  void SetBells(QueuePair& queues, uint32_t number);
  absl::StatusOr<uint32_t> Ask(const Command& command, uint32_t size_bytes = 0);
  template <class Condition>
  absl::Status Await(const std::string& what, Duration limit, Condition condition);
  void EndLocked(const absl::Status& why);
  void LetGo();
  void AwaitLetGo();

  const Descriptor end_event_;
  Identity identity_;
  std::mutex
      admin_mutex_;  // of the function and the admin queues; held while a drive takes its time
  std::unique_ptr<QueuePair> admin_;
  std::deque<Seat> seats_;
  std::unique_ptr<Mapping> registers_;
  std::unique_ptr<VfioFunction> function_;
  std::atomic<bool> has_ended_ = false;
  mutable std::mutex mutex_;  // of what follows, and of who has which seat; never held for long
  std::condition_variable let_go_;
  absl::Status why_ended_;
  bool is_held_ = false;
};

}  // namespace storpool::env::nvme
