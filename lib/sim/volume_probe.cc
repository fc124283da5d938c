#include "lib/sim/volume_probe.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace storpool::sim {
namespace {

constexpr uint32_t kUnwrittenBlock = 100;  // so that no read waits behind a write

}  // namespace

VolumeProbe::VolumeProbe(uint32_t chunks, uint32_t block) : block_(block) {
  for (uint32_t chunk = 0; chunk < chunks; ++chunk) {
    reads_.emplace_back(*this, chunk);
    writes_.emplace_back(*this, chunk);
  }
}

void VolumeProbe::Start(Request& request, bool is_write, uint32_t block) {
  if (volume_ == nullptr || request.waits) return;
  request.waits = true;
  request.succeeded = false;
  request.op = is_write ? block::BlockOp::kWrite : block::BlockOp::kRead;
  request.offset_bytes = uint64_t{request.chunk} * kChunkBytes + uint64_t{block} * kBlockBytes;
  request.size_bytes = kBlockBytes;
  if (is_write) {
    request.value = static_cast<uint8_t>(request.value % 255 + 1);
    request.payload = volume_->pool().Allocate(kBlockBytes);
    std::ranges::fill(request.payload.span(), request.value);
  } else {
    const Request& write = writes_[request.chunk];
    request.value = block == block_ && write.succeeded ? write.value : 0;
    request.memory.resize(kBlockBytes);
    request.target = request.memory;
  }
  volume_->Start(&request);
}

void VolumeProbe::Ask() {
  for (Request& read : reads_) Start(read, false, kUnwrittenBlock);
  for (Request& write : writes_) Start(write, true, block_);
}

void VolumeProbe::Verify() {
  for (Request& read : reads_) Start(read, false, block_);
}

void VolumeProbe::Request::OnDone(const absl::Status& status) {
  waits = false;
  succeeded = status.ok();
  payload = {};
  if (succeeded && op == block::BlockOp::kRead && value != 0 && memory.front() != value) {
    probe.verdict_.Update(absl::DataLossError(absl::StrCat("I4: chunk ", chunk, " has old data")));
  }
}

bool VolumeProbe::HasSucceeded(bool of_writes) const {
  return std::ranges::all_of(of_writes ? writes_ : reads_, &Request::succeeded);
}

void VolumeProbe::OnVolumeGone() {
  volume_ = nullptr;
  for (std::deque<Request>* requests : {&reads_, &writes_}) {
    for (Request& request : *requests) {
      request.succeeded = request.succeeded && !request.waits;
      request.waits = false;
      request.payload = {};
    }
  }
}

}  // namespace storpool::sim
