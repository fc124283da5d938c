// One virtio-blk request: from its descriptor chain to a BlockIo, and its result back to the guest.
//
// Invariant: the device only sees private buffers. The guest cannot change data after it has been
// checksummed, and a request in flight does not need the guest's memory to stay.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/block/block_device.h"
#include "lib/frontends/vhost/ring.h"

namespace storpool::vhost {

class Disk;
class Queue;

// What guests are told. With header and status, the segments fit QEMU's default ring of 128.
inline constexpr uint32_t kSegmentsMax = 126;
inline constexpr uint32_t kSegmentBytesMax = 256 << 10;
inline constexpr uint32_t kRangeBytesMax = 256 << 20;  // of a discard or write-zeroes request
// Larger reads and writes fail.
inline constexpr uint32_t kTransferBytesMax = 32 << 20;
static_assert(kSegmentsMax * kSegmentBytesMax <= kTransferBytesMax);

class Request final : public block::BlockIo {
 public:
  explicit Request(Disk& disk) : disk_(disk) {}

  // Decodes `chain`. Sets `result` if the device is not needed.
  void Parse(GuestMemory& memory);
  // The memory that Load takes.
  uint64_t cost_bytes() const;
  // Allocates the buffer, and copies a write out of the guest.
  void Load(GuestMemory& memory);
  // Copies the data of a read, and `result`, into the guest.
  UsedEntry Answer(GuestMemory& memory) const;
  void Clear();

  bool modifies() const { return op != block::BlockOp::kRead; }
  void OnDone(const absl::Status& status) override;

  DescriptorChain chain;
  std::optional<RequestStatus> result;  // none: in flight
  Queue* queue = nullptr;               // nullptr while in flight: abandoned
  Request* younger = nullptr;           // the next one of its queue

 private:
  void ParseRange(GuestMemory& memory, block::BlockOp operation, uint32_t valid_flags);
  void SetRange(block::BlockOp operation, uint64_t sector, uint64_t bytes, uint64_t bytes_max);

  Disk& disk_;
  Buffer read_buffer_;
  std::span<const uint8_t> data_for_guest_;
};

}  // namespace storpool::vhost
