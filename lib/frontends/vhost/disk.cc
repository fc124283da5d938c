#include "lib/frontends/vhost/disk.h"

#include <algorithm>
#include <bit>

#include "lib/base/limits.h"
#include "lib/block/memory_budget.h"

namespace storpool::vhost {

Disk::Disk(block::BlockDevice& device, std::string_view global_id, ClientId client)
    : device_(device), client_(client) {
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
          .discard_sectors_max = kRangeBytesMax / kSectorBytes,
          .discard_ranges_max = 1,
          .discard_alignment_sectors = kSectorsPerBlock,
          .zeroes_sectors_max = kRangeBytesMax / kSectorBytes,
          .zeroes_ranges_max = 1,
          .zeroes_may_unmap = 1};
}

bool Disk::IsOtherWriter(ClientId client) const {
  return std::ranges::find(other_writers_, client) != other_writers_.end();
}

Request* Disk::Borrow(bool is_first_of_queue) {
  const size_t limit = is_first_of_queue ? kRequestsMax : kRequestsMax / 2;
  if (abandoned_writes_ > 0 || requests_.size() - free_.size() >= limit) return nullptr;
  if (free_.empty()) return &requests_.emplace_back(*this);
  Request* request = free_.back();
  free_.pop_back();
  return request;
}

bool Disk::Admit(Request& request) {
  if (!block::FitsMemoryBudget(device_.pool(), held_bytes_, request.cost_bytes())) {
    Recycle(request);
    return false;
  }
  held_bytes_ += request.cost_bytes();
  return true;
}

void Disk::Release(Request& request) {
  held_bytes_ -= request.cost_bytes();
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
