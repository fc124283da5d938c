#include "lib/offline/overlay_device.h"

#include <cstring>
#include <utility>

namespace storpool::offline {

OverlayDevice::OverlayDevice(env::Device& below, env::Reactor& reactor)
    : below_(below), info_(below.info()), answer_(reactor, [this] {
        for (env::DeviceIo* io : std::exchange(done_, {})) io->OnDone(absl::OkStatus());
      }) {
  info_.can_discard = false;
}

void OverlayDevice::Stop() {
  stopped_ = true;
  answer_.Stop();
}

void OverlayDevice::Queue(env::DeviceIo* io) {
  if (stopped_) return;
  if (io->op != env::DeviceIo::Op::kRead) {
    if (io->op == env::DeviceIo::Op::kWrite) Keep(*io);
    done_.push_back(io);
    return answer_.StartIn(Duration());
  }
  Read& read = reads_.emplace_back();
  read.device = this;
  read.outer = io;
  read.offset_bytes = io->offset_bytes;
  read.slices = io->slices;
  below_.Queue(&read);
}

void OverlayDevice::OnRead(Read* read, const absl::Status& status) {
  env::DeviceIo* const outer = read->outer;
  reads_.remove_if([read](const Read& one) { return &one == read; });
  if (!stopped_) outer->OnDone(LayOver(*outer) ? absl::OkStatus() : status);
}

void OverlayDevice::Keep(const env::DeviceIo& write) {
  uint64_t offset = write.offset_bytes;
  for (const env::IoSlice& slice : write.slices) {
    for (size_t at = 0; at < slice.size_bytes; at += kPieceBytes, offset += kPieceBytes) {
      std::memcpy(written_[offset].data(), slice.data + at, kPieceBytes);
    }
  }
}

bool OverlayDevice::LayOver(const env::DeviceIo& read) const {
  uint64_t begin = read.offset_bytes, laid_bytes = 0;
  for (const env::IoSlice& slice : read.slices) {
    for (auto it = written_.lower_bound(begin);
         it != written_.end() && it->first < begin + slice.size_bytes; ++it) {
      std::memcpy(slice.data + (it->first - begin), it->second.data(), kPieceBytes);
      laid_bytes += kPieceBytes;
    }
    begin += slice.size_bytes;
  }
  return laid_bytes == begin - read.offset_bytes;
}

}  // namespace storpool::offline
