// A volume as a guest sees it over vhost-user-blk, without a guest: one queue in shared memory, one
// kick a turn. For tests and benchmarks; it trusts the server. Reactor thread only.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/block/block_device.h"
#include "lib/block/io_queue.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/frontends/vhost/testing/driver.h"

namespace storpool::vhost {

// Reads and writes only. Once the server has hung up, they fail with kUnavailable.
class DriverDevice final : public block::BlockDevice,
                           private env::FdHandler,
                           private env::PhaseHook {
 public:
  struct Options {
    uint32_t depth = 128;  // further requests wait
    uint32_t request_bytes_max = 1 << 20;
  };
  static constexpr uint32_t kDepthMax = 1024;
  // Where data begins in the shared memory, behind the ring.
  static constexpr uint64_t kDataOffset = kDepthMax * DriverRing::kBytesPerSlot;

  // Blocks for the handshake, so the server must run on another thread.
  static absl::StatusOr<std::unique_ptr<DriverDevice>> Connect(env::PosixReactor& reactor,
                                                               const std::string& socket,
                                                               const Options& options);
  ~DriverDevice() override;

  block::BlockDeviceInfo info() const override { return info_; }
  void Start(block::BlockIo* io) override;
  BufferPool& pool() override { return reactor_.pool(); }

  // For tests that misbehave. `fd` goes along with the message unless it is negative.
  absl::Status Send(const DriverMessage& message, int fd);
  int memory_fd() const { return memory_file_.fd(); }
  bool hung_up() const { return hung_up_; }

 private:
  DriverDevice(env::PosixReactor& reactor, const Options& options);
  absl::Status Handshake(const std::string& socket);
  absl::Status Tell(const std::vector<DriverMessage>& messages);
  absl::Status Ask(const DriverMessage& message, std::span<uint8_t> reply);
  uint64_t DataOf(uint16_t slot) const {
    return kDataOffset + uint64_t{slot} * options_.request_bytes_max;
  }
  void OnEvents(uint32_t events) override;
  void OnPhase(env::Phase) override;
  void FailAll();

  env::PosixReactor& reactor_;
  const Options options_;
  env::Descriptor socket_;
  env::Descriptor kick_;
  env::Descriptor call_;
  env::Descriptor memory_file_;
  const std::span<uint8_t> memory_;
  DriverRing ring_;
  block::BlockDeviceInfo info_;
  bool hung_up_ = false;
  block::IoQueue waiting_;
  std::vector<block::BlockIo*> in_slot_;
  std::vector<uint16_t> free_slots_;
};

}  // namespace storpool::vhost
