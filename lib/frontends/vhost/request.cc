#include "lib/frontends/vhost/request.h"

#include <algorithm>
#include <utility>

#include "lib/base/limits.h"
#include "lib/frontends/vhost/disk.h"
#include "lib/frontends/vhost/queue.h"

namespace storpool::vhost {

using block::BlockOp;

void Request::Parse(GuestMemory& memory) {
  RequestHeader header;
  if (chain.readable.size_bytes() < sizeof header || chain.writable.size_bytes() == 0) {
    return memory.Fail("a request lacks its header or its status byte");
  }
  chain.readable.Read(memory, 0, WritableBytesOf(header));
  const uint64_t from_guest = chain.readable.size_bytes() - sizeof header;
  const uint64_t to_guest = chain.writable.size_bytes() - sizeof(RequestStatus);
  switch (header.type) {
    case RequestType::kRead:
      op = BlockOp::kRead;
      return SetRange(header.sector, to_guest);
    case RequestType::kWrite:
      op = BlockOp::kWrite;
      return SetRange(header.sector, from_guest);
    case RequestType::kDiscard:
      return ParseRanges(memory, BlockOp::kTrim, from_guest);
    case RequestType::kWriteZeroes:
      return ParseRanges(memory, BlockOp::kWriteZeroes, from_guest);
    case RequestType::kGetSerial:
      data_for_guest_ = disk_.serial().first(std::min<uint64_t>(to_guest, kSerialBytes));
      [[fallthrough]];
    case RequestType::kFlush:  // Completed writes are durable.
      result = RequestStatus::kOk;
      return;
  }
  result = RequestStatus::kUnsupported;
}

void Request::ParseRanges(GuestMemory& memory, BlockOp operation, uint64_t bytes) {
  if (bytes == 0 || bytes % sizeof(SectorRange) != 0) {
    result = RequestStatus::kUnsupported;
    return;
  }
  op = operation;
  ranges_left_ = bytes / sizeof(SectorRange);
  TakeRange(memory);
}

void Request::TakeRange(GuestMemory& memory) {
  SectorRange range;
  chain.readable.Read(memory, chain.readable.size_bytes() - ranges_left_-- * sizeof range,
                      WritableBytesOf(range));
  if ((range.flags & ~(op == BlockOp::kWriteZeroes ? kMayUnmap : 0)) != 0) {
    result = RequestStatus::kUnsupported;
    return;
  }
  SetRange(range.sector, uint64_t{range.sectors} * kSectorBytes);
}

// Checks the whole range, and makes its beginning the piece.
void Request::SetRange(uint64_t sector, uint64_t bytes) {
  const block::BlockDeviceInfo info = disk_.device().info();
  const uint64_t sectors = info.size_bytes / kSectorBytes;
  if (bytes % kSectorBytes != 0 || sector > sectors || bytes / kSectorBytes > sectors - sector ||
      (modifies() && info.read_only)) {
    result = RequestStatus::kIoError;
    return;
  }
  const uint64_t bytes_max = has_data() ? disk_.pieces().data_bytes : disk_.pieces().range_bytes;
  offset_bytes = sector * kSectorBytes;
  // Pieces meet at block boundaries, so that no block is written or freed in two halves.
  size_bytes = bytes <= bytes_max ? bytes : bytes_max - offset_bytes % kBlockBytes;
  rest_bytes_ = bytes - size_bytes;
  if (has_data()) cost_bytes_ = std::max(cost_bytes_, std::min(bytes, bytes_max));
  if (bytes == 0) result = RequestStatus::kOk;
}

void Request::Load(GuestMemory& memory) {
  BufferPool& pool = disk_.device().pool();
  if (op == BlockOp::kRead) {
    read_buffer_ = pool.Allocate(size_bytes);
    target = read_buffer_.span();
    target_owner = &read_buffer_;
  } else if (op == BlockOp::kWrite) {
    // Blocks of the volume are aligned in memory, so that they are sent without another copy.
    const size_t within = offset_bytes % kBlockBytes;
    payload = pool.Allocate(within + size_bytes).Slice(within, size_bytes);
    chain.readable.Read(memory, sizeof(RequestHeader) + done_bytes_, payload.span());
  }
}

void Request::Advance(GuestMemory& memory) {
  result.reset();
  if (rest_bytes_ == 0) return TakeRange(memory);
  if (op == BlockOp::kRead) {
    chain.writable.Write(memory, done_bytes_, std::exchange(data_for_guest_, {}));
  }
  done_bytes_ += size_bytes;
  payload = read_buffer_ = Buffer();
  SetRange((offset_bytes + size_bytes) / kSectorBytes, rest_bytes_);
}

void Request::OnDone(const absl::Status& status) {
  if (queue == nullptr) return disk_.OnAbandonedDone(*this);
  if (op == BlockOp::kRead) data_for_guest_ = target;
  result = status.ok() ? RequestStatus::kOk : RequestStatus::kIoError;
  queue->OnDone(*this, status);
}

UsedEntry Request::Answer(GuestMemory& memory) const {
  const RequestStatus status = result.value_or(RequestStatus::kIoError);
  // After an error, the buffer still holds data of other volumes.
  const auto data = status == RequestStatus::kOk ? data_for_guest_ : std::span<const uint8_t>();
  const uint64_t position = modifies() ? 0 : done_bytes_;
  chain.writable.Write(memory, position, data);
  chain.writable.Write(memory, chain.writable.size_bytes() - sizeof status, BytesOf(status));
  const uint64_t written_bytes = position + data.size() + sizeof status;
  return {chain.head, static_cast<uint32_t>(std::min<uint64_t>(written_bytes, UINT32_MAX))};
}

void Request::Clear() {
  chain.descriptors = 0;
  chain.readable.Clear();
  chain.writable.Clear();
  cost_bytes_ = done_bytes_ = rest_bytes_ = ranges_left_ = 0;
  payload = read_buffer_ = Buffer();
  target = {};
  data_for_guest_ = {};
  result.reset();
  queue = nullptr;
  younger = nullptr;
}

}  // namespace storpool::vhost
