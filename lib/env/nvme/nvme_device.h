// A disk on an NVMe drive, by commands of our own. All commands of a turn leave together.
//
// Data is copied through the channel's slots: callers' memory needs no preparation, and a drive
// that is given up cannot write to it later. A request is cut at multiples of a slot's size; power
// loss may keep any of its pieces, as lib/env/device.h allows.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "lib/env/nvme/channel.h"
#include "lib/env/posix/real_device.h"

namespace storpool::env::nvme {

class NvmeDevice final : public RealDevice, private FdHandler, private PhaseHook {
 public:
  struct Options {
    std::string name;  // for errors
    std::string way;
    Identity identity;          // its size is the disk's
    uint64_t offset_bytes = 0;  // of the disk on the drive
    bool is_only_read = false;
    // For the oldest command; then the drive is given up. Zero: somebody else sees to that.
    Duration deadline;
  };

  NvmeDevice(PosixReactor& reactor, Options options, std::unique_ptr<Channel> channel);
  // Nobody hears of requests that are still under way.
  ~NvmeDevice() override;

  const DeviceInfo& info() const override { return options_.identity.info; }
  void Queue(DeviceIo* io) override;
  Counters counters() const override { return counters_; }
  DriveFacts facts() const override { return options_.identity.facts; }
  std::string way() const override { return options_.way; }
  uint64_t GrownBytes() const override { return 0; }

 private:
  struct Slot {
    DeviceIo* io = nullptr;   // nullptr: it is free
    uint64_t from_bytes = 0;  // of the request
    uint32_t size_bytes = 0;  // that were copied, or are to be
    int looks = 0;            // that it was under way at
    Command command = {};
    uint32_t data_bytes = 0;
    int retries = 0;
    bool awaits_retry = false;
  };

  void OnEvents(uint32_t epoll_events) override;
  void OnPhase(Phase phase) override;
  void Submit();
  absl::Status Refusal(const DeviceIo& io, uint64_t size_bytes) const;
  void Issue(DeviceIo* io, uint32_t slot);
  void Reap();
  void Ended(uint32_t slot, const absl::Status& status);
  void Finish(DeviceIo* io, const absl::Status& status);
  void Retry();
  void Look();

  PosixReactor& reactor_;
  const Options options_;
  const std::unique_ptr<Channel> channel_;
  const uint32_t piece_bytes_;
  Counters counters_;
  std::array<Slot, kSlots> slots_;
  std::vector<uint32_t> free_;
  DeviceIo* first_ = nullptr;  // of those that are not all issued
  DeviceIo* last_ = nullptr;
  Timer look_, retry_;
};

}  // namespace storpool::env::nvme
