#include "lib/env/encrypted_device.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace storpool::env {
namespace {

constexpr size_t kUnit = SectorCipher::kUnitBytes;
constexpr size_t kPooledPieceBytes = 1 << 20;

}  // namespace

struct EncryptedDevice::Request final : DeviceIo {
  explicit Request(EncryptedDevice& of) : device(of) {}
  void OnDone(const absl::Status& status) override { device.Finish(*this, status); }

  EncryptedDevice& device;
  DeviceIo* io = nullptr;
  std::vector<Buffer> buffers;  // the ciphertext of a write
  std::vector<IoSlice> pieces;
};

EncryptedDevice::EncryptedDevice(Device& below, std::unique_ptr<SectorCipher> cipher,
                                 BufferPool& pool)
    : below_(below), cipher_(std::move(cipher)), pool_(pool), info_(below.info()) {
  info_.size_bytes = (std::max(info_.size_bytes, kKeyAreaBytes) - kKeyAreaBytes) / kUnit * kUnit;
  info_.sector_bytes = info_.logical_sector_bytes = kUnit;
}

EncryptedDevice::~EncryptedDevice() = default;

void EncryptedDevice::Queue(DeviceIo* io) {
  SP_CHECK(io->offset_bytes % kUnit == 0);
  if (spare_.empty())
    spare_.push_back(requests_.emplace_back(std::make_unique<Request>(*this)).get());
  Request& request = *spare_.back();
  spare_.pop_back();
  request.io = io;
  request.op = io->op;
  request.durable = io->durable;
  request.offset_bytes = io->op == DeviceIo::Op::kFlush ? 0 : kKeyAreaBytes + io->offset_bytes;
  request.discard_bytes = io->discard_bytes;
  request.slices = io->slices;
  if (io->op == DeviceIo::Op::kWrite) EncryptInto(request);
  below_.Queue(&request);
}

void EncryptedDevice::EncryptInto(Request& request) {
  size_t left_bytes = 0;
  for (const IoSlice& slice : request.io->slices) left_bytes += slice.size_bytes;
  uint64_t unit = request.io->offset_bytes / kUnit;
  std::span<uint8_t> to;
  for (const IoSlice& slice : request.io->slices) {
    for (std::span<const uint8_t> from(slice.data, slice.size_bytes); !from.empty();) {
      if (to.empty()) {
        const size_t piece_bytes = std::min(left_bytes, kPooledPieceBytes);
        to = request.buffers.emplace_back(pool_.Allocate(piece_bytes)).span();
        request.pieces.push_back({to.data(), to.size()});
      }
      const size_t bytes = std::min(from.size(), to.size());
      cipher_->Encrypt(unit, from.first(bytes), to.data());
      from = from.subspan(bytes);
      to = to.subspan(bytes);
      left_bytes -= bytes;
      unit += bytes / kUnit;
    }
  }
  request.slices = request.pieces;
}

void EncryptedDevice::Finish(Request& request, const absl::Status& status) {
  DeviceIo& io = *request.io;
  if (io.op == DeviceIo::Op::kRead && status.ok()) {
    uint64_t unit = io.offset_bytes / kUnit;
    for (const IoSlice& slice : io.slices) {
      cipher_->Decrypt(unit, {slice.data, slice.size_bytes}, slice.data);
      unit += slice.size_bytes / kUnit;
    }
  }
  request.buffers.clear();
  request.pieces.clear();
  spare_.push_back(&request);
  io.OnDone(status);
}

}  // namespace storpool::env
