#include "lib/frontends/vhost/request.h"

#include <algorithm>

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
      return SetRange(BlockOp::kRead, header.sector, to_guest, kTransferBytesMax);
    case RequestType::kWrite:
      return SetRange(BlockOp::kWrite, header.sector, from_guest, kTransferBytesMax);
    case RequestType::kDiscard:
      return ParseRange(memory, BlockOp::kTrim, 0);
    case RequestType::kWriteZeroes:
      return ParseRange(memory, BlockOp::kWriteZeroes, kMayUnmap);
    case RequestType::kGetSerial:
      data_for_guest_ = disk_.serial().first(std::min<uint64_t>(to_guest, kSerialBytes));
      [[fallthrough]];
    case RequestType::kFlush:  // Completed writes are durable.
      result = RequestStatus::kOk;
      return;
  }
  result = RequestStatus::kUnsupported;
}

void Request::ParseRange(GuestMemory& memory, BlockOp operation, uint32_t valid_flags) {
  SectorRange range;
  const bool is_single = chain.readable.size_bytes() == sizeof(RequestHeader) + sizeof range;
  if (is_single) chain.readable.Read(memory, sizeof(RequestHeader), WritableBytesOf(range));
  if (!is_single || (range.flags & ~valid_flags) != 0) {
    result = RequestStatus::kUnsupported;
    return;
  }
  SetRange(operation, range.sector, uint64_t{range.sectors} * kSectorBytes, kRangeBytesMax);
}

void Request::SetRange(BlockOp operation, uint64_t sector, uint64_t bytes, uint64_t bytes_max) {
  op = operation;
  const block::BlockDeviceInfo info = disk_.device().info();
  const uint64_t sectors = info.size_bytes / kSectorBytes;
  if (bytes % kSectorBytes != 0 || bytes > bytes_max || sector > sectors ||
      bytes / kSectorBytes > sectors - sector || (modifies() && info.read_only)) {
    result = RequestStatus::kIoError;
    return;
  }
  offset_bytes = sector * kSectorBytes;
  size_bytes = bytes;
  if (bytes == 0) result = RequestStatus::kOk;
}

uint64_t Request::cost_bytes() const {
  return op == BlockOp::kRead || op == BlockOp::kWrite ? size_bytes : 0;
}

void Request::Load(GuestMemory& memory) {
  BufferPool& pool = disk_.device().pool();
  if (op == BlockOp::kRead) {
    read_buffer_ = pool.Allocate(size_bytes);
    data_for_guest_ = target = read_buffer_.span();
  } else if (op == BlockOp::kWrite) {
    // Blocks of the volume are aligned in memory, so that they are sent without another copy.
    const size_t within = offset_bytes % kBlockBytes;
    payload = pool.Allocate(within + size_bytes).Slice(within, size_bytes);
    chain.readable.Read(memory, sizeof(RequestHeader), payload.span());
  }
}

void Request::OnDone(const absl::Status& status) {
  if (queue == nullptr) return disk_.OnAbandonedDone(*this);
  result = status.ok() ? RequestStatus::kOk : RequestStatus::kIoError;
  queue->OnDone(*this, status);
}

UsedEntry Request::Answer(GuestMemory& memory) const {
  const RequestStatus status = result.value_or(RequestStatus::kIoError);
  // After an error, the buffer still holds data of other volumes.
  const auto data = status == RequestStatus::kOk ? data_for_guest_ : std::span<const uint8_t>();
  chain.writable.Write(memory, 0, data);
  chain.writable.Write(memory, chain.writable.size_bytes() - sizeof status, BytesOf(status));
  return {chain.head, static_cast<uint32_t>(data.size() + sizeof status)};
}

void Request::Clear() {
  size_bytes = 0;
  payload = read_buffer_ = Buffer();
  target = {};
  data_for_guest_ = {};
  result.reset();
  queue = nullptr;
  younger = nullptr;
}

}  // namespace storpool::vhost
