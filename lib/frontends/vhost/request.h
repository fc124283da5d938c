// One virtio-blk request: from its descriptor chain to a BlockIo, and its result back to the guest.
//
// A request of any size runs as a series of pieces, one at a time. Usually there is only one.
//
// Invariants: no piece needs more memory than cost_bytes(). The device only sees private buffers:
// the guest cannot change data after it has been checksummed, and a piece in flight does not need
// the guest's memory to stay.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/block/block_device.h"
#include "lib/frontends/vhost/ring.h"

namespace storpool::vhost {

class Disk;
class Queue;

class Request final : public block::BlockIo {
 public:
  explicit Request(Disk& disk) : disk_(disk) {}

  // Decodes `chain`, and describes the first piece. Sets `result` if the device is not needed.
  void Parse(GuestMemory& memory);
  // The memory that Load takes at most.
  uint64_t cost_bytes() const { return cost_bytes_; }
  // Allocates the piece's buffer, and copies a write out of the guest.
  void Load(GuestMemory& memory);
  // Whether the piece has succeeded and is not the last.
  bool has_next_piece() const {
    return result == RequestStatus::kOk && rest_bytes_ + ranges_left_ > 0;
  }
  // Copies the data of a read into the guest, and describes the next piece as Parse does.
  void Advance(GuestMemory& memory);
  // Copies the data of a read, and `result`, into the guest.
  UsedEntry Answer(GuestMemory& memory) const;
  void Clear();

  bool modifies() const { return op != block::BlockOp::kRead; }
  void OnDone(const absl::Status& status) override;

  DescriptorChain chain;
  std::optional<RequestStatus> result;  // of the piece; none: in flight
  Queue* queue = nullptr;               // nullptr while in flight: abandoned
  Request* younger = nullptr;           // the next one of its queue

 private:
  void ParseRanges(GuestMemory& memory, block::BlockOp operation, uint64_t bytes);
  void TakeRange(GuestMemory& memory);
  void SetRange(uint64_t sector, uint64_t bytes);
  bool has_data() const { return op == block::BlockOp::kRead || op == block::BlockOp::kWrite; }

  Disk& disk_;
  uint64_t cost_bytes_ = 0;
  uint64_t done_bytes_ = 0;   // in earlier pieces
  uint64_t rest_bytes_ = 0;   // of the range, after this piece
  uint64_t ranges_left_ = 0;  // of a discard or write-zeroes request, after this range
  Buffer read_buffer_;
  std::span<const uint8_t> data_for_guest_;
};

}  // namespace storpool::vhost
