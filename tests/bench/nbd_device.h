// A volume as guests see it over NBD: a block device that a server on this machine exports, used
// through a connection.
#pragma once

#include <array>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "lib/block/block_device.h"
#include "lib/env/stream.h"

namespace storpool::bench {

// Reads and writes only. Reactor thread only.
class NbdDevice final : public block::BlockDevice, private env::StreamHandler {
 public:
  NbdDevice(env::Network& network, BufferPool& pool, const std::string& address, std::string name);

  // Until then it may not be used.
  bool ready() const { return stage_ == Stage::kReady; }
  const absl::Status& status() const { return status_; }

  block::BlockDeviceInfo info() const override { return {.size_bytes = size_bytes_}; }
  void Start(block::BlockIo* io) override;
  BufferPool& pool() override { return pool_; }

 private:
  enum class Stage { kGreeting, kExport, kReady };

  void OnBytes(std::span<const uint8_t> bytes) override;
  std::span<uint8_t> DirectTarget() override;
  void OnFilled(size_t size_bytes) override;
  void OnClosed(const absl::Status& reason) override { status_ = reason; }
  void OnHead();
  void Answered();

  BufferPool& pool_;
  const std::string name_;
  Stage stage_ = Stage::kGreeting;
  uint64_t size_bytes_ = 0;
  absl::Status status_;
  std::array<uint8_t, 18> head_;  // of what comes next
  size_t head_bytes_ = 0;
  block::BlockIo* answered_ = nullptr;  // its data comes now
  size_t filled_bytes_ = 0;
  std::unique_ptr<env::Stream> stream_;
};

}  // namespace storpool::bench
