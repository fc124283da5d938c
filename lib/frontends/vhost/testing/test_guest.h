// A volume and a virtual machine in memory, under virtual time. The volume can be held or made to
// fail, and checks the contract of block devices.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/block/checked_device.h"
#include "lib/block/testing/delay_device.h"
#include "lib/block/testing/fault_device.h"
#include "lib/block/testing/memory_block_device.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/frontends/vhost/session.h"
#include "lib/frontends/vhost/testing/driver.h"

namespace storpool::vhost {

struct TestVolume {
  static constexpr uint64_t kBytes = 1 << 20;

  struct Options {
    bool read_only = false;
    uint64_t size_bytes = kBytes;
    PieceLimits pieces = {};
  };

  TestVolume() : TestVolume(Options()) {}
  explicit TestVolume(const Options& options)
      : stored(reactor, {.size_bytes = options.size_bytes, .read_only = options.read_only}),
        disk(device, "sofia.one.1", ClientId(1), options.pieces) {}

  env::ManualReactor reactor;
  block::MemoryBlockDevice stored;
  block::DelayDevice delay{reactor, stored, Duration(), Duration(), 1};
  absl::Status failure;  // of every request
  int started = 0;
  std::function<void(const block::BlockIo&)> on_start = [](const block::BlockIo&) {};
  block::FaultDevice fault{reactor, delay, [this](const block::BlockIo& io) {
                             ++started;
                             on_start(io);
                             return failure;
                           }};
  block::CheckedDevice device{fault};
  Disk disk;
};

class TestGuest final : private Session::Host {
 public:
  static constexpr uint64_t kMemoryBytes = 64 << 10;

  explicit TestGuest(env::ManualReactor& reactor, uint64_t memory_bytes = kMemoryBytes)
      : memory(memory_bytes), reactor_(reactor) {}
  ~TestGuest() override { session.reset(); }

  void Connect(Disk& disk) {
    closed.reset();
    session = std::make_unique<Session>(reactor_, disk, static_cast<Session::Host&>(*this));
  }
  // Connects, and starts `ring` as queue 0.
  void Boot(Disk& disk, uint64_t features = kDriverFeatures) {
    Connect(disk);
    for (const DriverMessage& message : SetupMessages(memory.size(), features)) Tell(message);
    Tell(DriverMessage(MessageType::kSetBackendChannel, {}, FileRole::kChannel));
    StartQueue(0, ring);
  }
  void StartQueue(uint32_t index, const DriverRing& which) {
    for (const DriverMessage& message : StartMessages(index, which.layout())) Tell(message);
  }
  void Tell(const DriverMessage& message) {
    Deliver(message.bytes, message.file, message.file == FileRole::kNone ? 0 : 1);
  }
  void Deliver(std::string_view bytes, FileRole role, int file_count) {
    PassedFiles files;
    while (file_count-- > 0) files.push_back(std::make_unique<File>(*this, role));
    while (!bytes.empty() && !closed.has_value()) {
      const size_t count = std::min(bytes.size(), session->receive_buffer().size());
      std::copy_n(bytes.begin(), count, session->receive_buffer().begin());
      bytes.remove_prefix(count);
      session->OnReceived(count, std::exchange(files, {}));
    }
    reactor_.RunUntilIdle();
  }
  void Kick() {
    for (File* file : kicks_) file->kicked();
    reactor_.RunUntilIdle();
  }

  std::vector<uint8_t> memory;
  std::vector<uint8_t> dirty_log = std::vector<uint8_t>(kMemoryBytes / kLogPageBytes / 8);
  DriverRing ring{memory, 0, 8};
  std::vector<std::string> replies;  // their payloads
  std::string name;
  std::string warnings;
  int interrupts = 0;
  int size_announcements = 0;
  std::optional<absl::Status> closed;
  std::unique_ptr<Session> session;

 private:
  struct View final : SharedMemory {
    explicit View(std::span<uint8_t> part) : viewed(part) {}
    std::span<uint8_t> bytes() const override { return viewed; }
    bool lost() const override { return false; }
    std::span<uint8_t> viewed;
  };

  struct File final : PassedFile {
    File(TestGuest& owner, FileRole kind) : guest(owner), role(kind) {}
    ~File() override { std::erase(guest.kicks_, this); }
    absl::StatusOr<std::unique_ptr<SharedMemory>> Map(uint64_t offset, uint64_t size) override {
      const std::span<uint8_t> all = role == FileRole::kLog ? guest.dirty_log : guest.memory;
      if (offset > all.size() || size > all.size() - offset) return absl::OutOfRangeError("map");
      return std::make_unique<View>(all.subspan(offset, size));
    }
    absl::Status UseAsEvent(absl::AnyInvocable<void()> on_signal) override {
      if (role != FileRole::kKick && role != FileRole::kCall) return absl::UnknownError("no event");
      kicked = std::move(on_signal);
      if (kicked != nullptr) guest.kicks_.push_back(this);
      return absl::OkStatus();
    }
    void Signal() override { ++guest.interrupts; }
    void Send(std::span<const uint8_t>) override { ++guest.size_announcements; }

    TestGuest& guest;
    FileRole role;
    absl::AnyInvocable<void()> kicked;
  };

  bool Send(std::span<const uint8_t> bytes) override {
    replies.emplace_back(bytes.begin() + sizeof(MessageHeader), bytes.end());
    return true;
  }
  const std::string& peer() const override { return name; }
  void Warn(std::string_view text) override { warnings += text; }
  void OnClosed(const absl::Status& reason) override { closed = reason; }

  env::ManualReactor& reactor_;
  std::vector<File*> kicks_;
};

}  // namespace storpool::vhost
