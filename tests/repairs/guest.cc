#include "tests/repairs/guest.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace storpool::sim {
namespace {

constexpr uint32_t kFillBytes = 1 << 20;

}  // namespace

bool Guest::is_idle() const {
  return std::ranges::none_of(writes_, &Request::waits) &&
         std::ranges::none_of(fills_, &Request::waits) &&
         std::ranges::none_of(reads_, &Request::waits);
}

void Guest::Write(Request& request, uint64_t offset_bytes, uint32_t size_bytes) {
  request.waits = true;
  request.op = block::BlockOp::kWrite;
  request.offset_bytes = offset_bytes;
  request.size_bytes = size_bytes;
  request.value = static_cast<uint8_t>(rounds_ + 1);
  request.payload = volume_->pool().Allocate(size_bytes);
  std::ranges::fill(request.payload.span(), request.value);
  volume_->Start(&request);
}

void Guest::WriteEachChunk() {
  ++rounds_;
  for (uint64_t chunk = 0; chunk < chunks_ && attached(); ++chunk)
    Write(writes_.emplace_back(), chunk * kChunkBytes + uint64_t{rounds_} * kBlockBytes,
          kBlockBytes);
}

bool Guest::Fill() {
  const uint64_t count = fills_.size();
  // Behind the blocks of WriteEachChunk.
  const uint64_t within_bytes = (count / chunks_ + 1) * kFillBytes;
  if (!attached() || within_bytes >= kChunkBytes || (count > 0 && !fills_.back().succeeded))
    return false;
  Write(fills_.emplace_back(), count % chunks_ * kChunkBytes + within_bytes, kFillBytes);
  return true;
}

void Guest::Track(const std::function<void(uint32_t chunk, Disks& holders)>& update) {
  for (Request& write : writes_) {
    if (write.succeeded)
      update(static_cast<uint32_t>(write.offset_bytes / kChunkBytes), write.holders);
  }
}

void Guest::RequireThoseOn(const Disks& readable) {
  for (Request& write : writes_) {
    std::erase_if(write.holders, [&readable](uint32_t disk) { return !readable.contains(disk); });
    may_have_lost_writes_ = may_have_lost_writes_ || (write.succeeded && write.holders.empty());
  }
}

void Guest::ReadAll() {
  for (const Request& write : writes_) {
    if (write.holders.empty()) continue;
    Request& read = reads_.emplace_back();
    read.waits = true;
    read.op = block::BlockOp::kRead;
    read.offset_bytes = write.offset_bytes;
    read.size_bytes = kBlockBytes;
    read.value = write.value;
    read.holders = write.holders;
    read.memory.resize(kBlockBytes);
    read.target = read.memory;
    volume_->Start(&read);
  }
}

absl::Status Guest::CheckRead() const {
  for (const Request& read : reads_) {
    if (read.succeeded && read.memory.front() == read.value) continue;
    return absl::DataLossError(absl::StrCat(
        "a write is lost, although an intact drive had it: chunk ", read.offset_bytes / kChunkBytes,
        " on disk ", absl::StrJoin(read.holders, ", ")));
  }
  return absl::OkStatus();
}

void Guest::Request::OnDone(const absl::Status& status) {
  waits = false;
  succeeded = status.ok();
  payload = {};
}

void Guest::OnVolumeGone() {
  volume_ = nullptr;
  for (std::deque<Request>* requests : {&writes_, &fills_, &reads_}) {
    for (Request& request : *requests) {
      request.waits = false;
      request.payload = {};
    }
  }
}

}  // namespace storpool::sim
