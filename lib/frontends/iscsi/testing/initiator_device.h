// A target as a block device, through one session: what a host does, for the simulator and for
// benches. It follows where it is sent on, and repeats what is answered "busy" or "attention".
//
// Always holds: once the session is lost no request comes back. Reactor thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lib/block/block_device.h"
#include "lib/env/reactor.h"
#include "lib/frontends/iscsi/pdu_reader.h"
#include "lib/frontends/iscsi/sender.h"

namespace storpool::iscsi {

class InitiatorDevice final : public block::BlockDevice,
                              private env::StreamHandler,
                              private PduReader::Sink {
 public:
  struct Options {
    std::string initiator, target;
    std::string address;
    uint8_t lun = 0;
  };

  // The references outlive it. Requests are of 1 MiB at most: reads, writes, trims and zeroes.
  InitiatorDevice(env::Reactor& reactor, env::Network& network, BufferPool& pool, Options options);

  // Until then it may not be used.
  bool ready() const { return size_bytes_ != 0; }
  // Why the session was lost, or never began.
  const absl::Status& status() const { return status_; }
  // Where it is connected now.
  const std::string& address() const { return options_.address; }

  block::BlockDeviceInfo info() const override { return {.size_bytes = size_bytes_}; }
  void Start(block::BlockIo* io) override;
  BufferPool& pool() override { return pool_; }

  // Any command that takes `data`; one at a time. `done` gets its SCSI status.
  void Command(std::span<const uint8_t> cdb, Buffer data, std::function<void(uint8_t)> done);

 private:
  struct Slot {
    Header command;
    Buffer data;
    block::BlockIo* io = nullptr;  // nullptr: of Command, or the question for the capacity
  };

  void OnConnected() override;
  void OnBytes(std::span<const uint8_t> bytes) override;
  void OnClosed(const absl::Status& reason) override { status_ = reason; }
  absl::StatusOr<Buffer> PlaceFor(const Header& header) override;
  absl::Status OnPdu(const Header& header, Buffer place) override;
  absl::Status OnLogin(const Header& header, const Buffer& text);
  void OnReady(const Header& ready);
  void OnStatus(uint32_t tag, uint8_t status, const Buffer& sense);
  uint32_t Prepare(std::span<const uint8_t> cdb, Buffer data, uint32_t in_bytes);
  void Ask(uint32_t tag);
  void AskInTurn();
  void Send(Header header, const Buffer& data);
  void GoOn();

  env::Network& network_;
  BufferPool& pool_;
  Options options_;
  PduReader reader_{*this, kOwnSegmentBytes};
  std::unique_ptr<env::Stream> stream_;
  env::Timer pause_;  // until it connects, or repeats
  absl::Status status_;
  Terms terms_;  // segment_bytes are the target's
  uint64_t size_bytes_ = 0;
  uint32_t cmd_sn_ = 0, max_cmd_sn_ = 0, stat_sn_ = 0;
  std::vector<Slot> slots_;  // by task tag
  std::vector<uint32_t> free_, unasked_, busy_;
  std::function<void(uint8_t)> done_;
};

}  // namespace storpool::iscsi
