#include "lib/chunkstore/segment_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace storpool::chunkstore {

Buffer SegmentReader::Find(uint64_t at, uint64_t size_bytes) const {
  if (at < current_.at || at + size_bytes > current_.end()) return {};
  return current_.memory.Slice(at - current_.at, size_bytes);
}

Task SegmentReader::Get(uint64_t at, uint64_t size_bytes, uint64_t window_bytes, Buffer* bytes) {
  *bytes = Find(at, size_bytes);
  if (!bytes->empty() || at + size_bytes > end_) co_return absl::OkStatus();
  SP_RETURN_CO(co_await AwaitReadAhead());
  *bytes = Join(std::exchange(current_, std::exchange(ahead_, {})), at, size_bytes);
  if (!bytes->empty()) co_return absl::OkStatus();
  const uint64_t whole_bytes = WindowBytesAt(at, window_bytes);
  if (whole_bytes > size_bytes && at >= unreadable_before_) {
    SP_RETURN_CO(co_await Load(at, whole_bytes, &current_));
  }
  if (Find(at, size_bytes).empty()) SP_RETURN_CO(co_await Load(at, size_bytes, &current_));
  *bytes = Find(at, size_bytes);
  co_return absl::OkStatus();
}

// The range may begin in the window before the current one.
Buffer SegmentReader::Join(const Window& before, uint64_t at, uint64_t size_bytes) const {
  if (at < before.at || at >= before.end()) return Find(at, size_bytes);
  const uint64_t head_bytes = before.end() - at;
  const Buffer tail = Find(before.end(), size_bytes - head_bytes);
  if (tail.empty()) return {};
  Buffer joined = core_.pool.Allocate(size_bytes);
  std::memcpy(joined.data(), before.memory.data() + (at - before.at), head_bytes);
  std::memcpy(joined.data() + head_bytes, tail.data(), tail.size());
  return joined;
}

// A short rest of the segment is not worth a request of its own.
uint64_t SegmentReader::WindowBytesAt(uint64_t at, uint64_t wanted_bytes) const {
  return end_ - at <= wanted_bytes + wanted_bytes / 4 ? end_ - at : wanted_bytes;
}

Task SegmentReader::Load(uint64_t at, uint64_t size_bytes, Window* window) {
  *window = {};
  Buffer memory = core_.pool.Allocate(size_bytes);
  const absl::Status status = co_await ReadDevice(core_.device, at, memory.span());
  if (status.ok()) *window = {at, std::move(memory)};
  if (!absl::IsDataLoss(status)) co_return status;
  unreadable_before_ = std::max(unreadable_before_, at + size_bytes);
  co_return absl::OkStatus();
}

void SegmentReader::ReadAhead(uint64_t window_bytes) {
  const uint64_t at = current_.end();
  if (!read_ahead_.done() || !ahead_.memory.empty()) return;
  if (current_.memory.empty() || at == end_ || at < unreadable_before_) return;
  read_ahead_ = LoadAhead(at, WindowBytesAt(at, window_bytes));
  read_ahead_.Start();
}

Task SegmentReader::LoadAhead(uint64_t at, uint64_t size_bytes) {
  const absl::Status status = co_await Load(at, size_bytes, &ahead_);
  core_.Wake();
  co_return core_.FailIf(status);
}

Task SegmentReader::AwaitReadAhead() {
  while (!read_ahead_.done()) co_await core_.Progress();
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
