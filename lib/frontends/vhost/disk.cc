#include "lib/frontends/vhost/disk.h"

#include <algorithm>
#include <bit>

#include "lib/base/limits.h"
#include "lib/block/memory_budget.h"

namespace storpool::vhost {
namespace {

// What guests are told; larger requests work too.
// With header and status, the segments fit QEMU's default ring of 128.
constexpr uint32_t kSegmentsMax = 126;
// FreeBSD refuses less than its `maxphys`, which is 1 MiB by default. SeaBIOS 1.16 truncates the
// product of both limits to 16 bits, as bytes or as sectors, and hangs if that leaves zero.
constexpr uint32_t kSegmentBytesMax = (4 << 20) + 4096;
constexpr uint32_t kRangeSectorsMax = PieceLimits().range_bytes / kSectorBytes;

}  // namespace

Disk::Disk(block::BlockDevice& device, std::string_view global_id, ClientId client,
           PieceLimits pieces)
    : device_(device), client_(client), pieces_(pieces) {
  // The ids of one cluster differ at their end.
  if (global_id.size() > kSerialBytes) global_id.remove_prefix(global_id.size() - kSerialBytes);
  std::ranges::copy(global_id, serial_.begin());
}

// Without the flush feature, guests see a write-through disk and send no flushes.
uint64_t Disk::Features() const {
  return kFeatureSegmentBytesMax | kFeatureSegmentsMax | kFeatureBlockSize | kFeatureTopology |
         kFeatureMultiqueue | kFeatureDiscard | kFeatureWriteZeroes | kFeatureDirtyLog |
         kFeatureIndirect | kFeatureEventIndex | kFeatureProtocol | kFeatureVirtio1 |
         (device_.info().read_only ? kFeatureReadOnly : 0);
}

BlockConfig Disk::Config() const {
  return {.sectors = device_.info().size_bytes / kSectorBytes,
          .segment_bytes_max = kSegmentBytesMax,
          .segments_max = kSegmentsMax,
          .logical_block_bytes = kSectorBytes,
          .physical_block_exponent = std::countr_zero(kSectorsPerBlock),
          .minimum_io_sectors = kSectorsPerBlock,
          .queues = kQueuesMax,
          .discard_sectors_max = kRangeSectorsMax,
          .discard_ranges_max = 1,
          .discard_alignment_sectors = kSectorsPerBlock,
          .zeroes_sectors_max = kRangeSectorsMax,
          .zeroes_ranges_max = 1,
          .zeroes_may_unmap = 1};
}

bool Disk::IsOtherWriter(ClientId client) const {
  return std::ranges::find(other_writers_, client) != other_writers_.end();
}

Request* Disk::Borrow(bool is_first_of_queue) {
  const size_t divisor = is_first_of_queue ? 1 : 2;
  if (abandoned_writes_ > 0 || requests_.size() - free_.size() >= kRequestsMax / divisor ||
      held_descriptors_ + refused_descriptors_ >= kDescriptorsMax / divisor) {
    return nullptr;
  }
  if (free_.empty()) return &requests_.emplace_back(*this);
  Request* request = free_.back();
  free_.pop_back();
  return request;
}

bool Disk::Admit(Request& request) {
  if (!block::FitsMemoryBudget(device_.pool(), held_bytes_, request.cost_bytes())) {
    refused_descriptors_ += request.chain.descriptors;
    Recycle(request);
    return false;
  }
  held_bytes_ += request.cost_bytes();
  held_descriptors_ += request.chain.descriptors;
  return true;
}

void Disk::Release(Request& request) {
  held_bytes_ -= request.cost_bytes();
  held_descriptors_ -= request.chain.descriptors;
  Recycle(request);
}

void Disk::Recycle(Request& request) {
  request.Clear();
  free_.push_back(&request);
}

void Disk::Abandon(Request& request) {
  request.queue = nullptr;
  if (request.modifies()) ++abandoned_writes_;
}

void Disk::OnAbandonedDone(Request& request) {
  if (request.modifies()) --abandoned_writes_;
  Release(request);
}

}  // namespace storpool::vhost
