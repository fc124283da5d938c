// A file or block device through libaio or io_uring. All requests of a turn go to the kernel with
// one system call in Phase::kSubmit; completions are taken from a ring in memory, in the same phase
// or as soon as an eventfd tells of them.
//
// The reactor never sleeps for a drive. It submits to a block device with RWF_NOWAIT, and leaves
// what would block to the disk's own thread. That thread also submits the requests for files and
// stacked devices, where the flag is not reliable: a write to a frozen file system sleeps anyway,
// and so does a large read of a silent drive. The exception is OpenedDisk::has_nowait_block_reads.
// Transient errors and short transfers are retried. A lack of space is kResourceExhausted.
//
// Durable writes carry RWF_DSYNC; with FlushBy::kFdsync a flush follows each instead. See README.md
// for the measurements behind the default. Invariant: OnDone(OK) of a durable write comes only
// after the drive has confirmed it as durable, unless the operator vouched for its cache.
#pragma once

#include <libaio.h>

#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/device.h"
#include "lib/env/posix/blocking_thread.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/drive_facts.h"
#include "lib/env/posix/io_ring.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/posix/real_device.h"
#include "lib/env/posix/submit_thread.h"

namespace storpool::env {

class PosixDevice : public RealDevice, private FdHandler, private PhaseHook {
 public:
  static constexpr int kUnderWayMax = 256;
  enum class FlushBy { kDsyncWrite, kFdsync };
  struct Options {
    DiskOptions disk;
    FlushBy flush_by = FlushBy::kDsyncWrite;
    // What the kernel is asked to keep track of; fewer make it answer EAGAIN (for tests).
    int kernel_events = kUnderWayMax;
    // Then the device is made, used and destroyed on one thread.
    bool uses_io_uring = false;
  };

  // `place`: a file or block device, or a range of its bytes (disk_place.h). Errors: those of
  // OpenDisk; no kernel resources for asynchronous I/O.
  static absl::StatusOr<std::unique_ptr<PosixDevice>> Open(PosixReactor& reactor,
                                                           const std::string& place) {
    return Open(reactor, place, Options());
  }
  static absl::StatusOr<std::unique_ptr<PosixDevice>> Open(PosixReactor& reactor,
                                                           const std::string& place,
                                                           const Options& options);
  // The same of what OpenDisk has given; takes over its descriptor.
  static absl::StatusOr<std::unique_ptr<PosixDevice>> Over(PosixReactor& reactor,
                                                           const std::string& place,
                                                           const absl::StatusOr<OpenedDisk>& disk,
                                                           const Options& options);
  // Requests still under way are waited for; nobody hears of them any more.
  ~PosixDevice() override;

  const DeviceInfo& info() const override { return disk_.info; }
  void Queue(DeviceIo* io) override;
  Counters counters() const override;
  DriveFacts facts() const override { return FactsOfDrive(disk_.fd); }
  std::string way() const override { return ring_ == nullptr ? "libaio" : "io_uring"; }
  uint64_t GrownBytes() const override { return GrownBytesOf(disk_); }
  uint64_t thread_wakeups() const { return thread_wakeups_; }

 private:
  // Only for a request that did not complete at its first attempt.
  struct Retry {
    int attempts = 0;
    uint64_t done_bytes = 0;
    std::vector<IoSlice> rest;
  };

  PosixDevice(PosixReactor& reactor, std::string path, const OpenedDisk& disk,
              const Options& options);
  absl::Status Start();
  absl::Status StartRing();
  void OnEvents(uint32_t epoll_events) override;
  void OnPhase(Phase phase) override;
  void Prepare(DeviceIo* io);
  void PrepareFlush(DeviceIo* io);
  void Enqueue(DeviceIo* io);
  void SubmitSoon();
  size_t HandToThread(size_t count);
  size_t SubmitOnThread(std::span<iocb*> requests);
  void SubmitToContext(size_t count);
  void SubmitToRing(size_t count);
  bool TakeAnswer(IoRing::Answer& answer);
  void ReapRings();
  void Reap();
  void Ended(DeviceIo* io, int64_t result);
  void OnError(DeviceIo* io, int error);
  void OnShortTransfer(DeviceIo* io, uint64_t done_bytes);
  void Finish(DeviceIo* io, const absl::Status& status);
  void Discard(DeviceIo* io);
  absl::Status Failure(const DeviceIo& io, int error) const;
  absl::Status Failure(const DeviceIo& io, const std::string& why, absl::StatusCode code) const;

  PosixReactor& reactor_;
  const std::string path_;
  const OpenedDisk disk_;
  const Options options_;
  const int event_fd_;  // of libaio
  io_context_t context_ = nullptr;
  std::unique_ptr<IoRing> ring_;         // instead of it
  std::unique_ptr<IoRing> thread_ring_;  // beside it, for thread_
  bool uses_nowait_ = disk_.is_block_device ? !disk_.is_stacked : disk_.has_nowait_block_reads;
  uint64_t thread_wakeups_ = 0;
  bool ring_has_news_ = false;
  Counters counters_;
  int under_way_ = 0;
  int silent_under_way_ = 0;   // of those: they end in io_submit and signal nothing (tmpfs)
  std::vector<iocb*> queued_;  // prepared, in order
  int reads_unanswered_ = 0;   // queued or under way
  bool in_phase_ = false;
  Timer next_turn_;  // submits what ends of requests in memory have asked for
  std::unique_ptr<BlockingThread> blocking_;  // discards
  std::map<DeviceIo*, Retry> retries_;
  std::vector<DeviceIo*> delayed_;  // until retry_timer_ fires
  Timer retry_timer_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<SubmitThread> thread_;  // none for tmpfs
};

}  // namespace storpool::env
