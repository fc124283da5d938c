#include "tests/bench/nbd_device.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "lib/base/big_endian.h"
#include "lib/base/check.h"
#include "lib/frontends/nbd/constants.h"

namespace storpool::bench {
namespace {

constexpr size_t kGreetingBytes = 18;
constexpr size_t kExportBytes = 10;  // its size and flags
constexpr size_t kReplyBytes = 16;
constexpr size_t kRequestBytes = 28;

}  // namespace

NbdDevice::NbdDevice(env::Network& network, BufferPool& pool, const std::string& address,
                     std::string name)
    : pool_(pool), name_(std::move(name)), stream_(network.Connect(address, this)) {}

void NbdDevice::Start(block::BlockIo* io) {
  SP_CHECK(ready() && (io->op == block::BlockOp::kRead || io->op == block::BlockOp::kWrite));
  const bool write = io->op == block::BlockOp::kWrite;
  std::array<uint8_t, kRequestBytes> request = {};
  StoreBig(request.data(), nbd::kRequestMagic);
  StoreBig(request.data() + 6,
           static_cast<uint16_t>(write ? nbd::Command::kWrite : nbd::Command::kRead));
  StoreBig(request.data() + 8, std::bit_cast<uint64_t>(io));  // comes back with the answer
  StoreBig(request.data() + 16, io->offset_bytes);
  StoreBig(request.data() + 24, static_cast<uint32_t>(io->size_bytes));
  stream_->Send(request);
  if (write) stream_->Send(io->payload);
}

void NbdDevice::OnBytes(std::span<const uint8_t> bytes) {
  while (!bytes.empty()) {
    if (answered_ != nullptr) {
      const size_t count = std::min(bytes.size(), DirectTarget().size());
      std::copy_n(bytes.begin(), count, DirectTarget().begin());
      bytes = bytes.subspan(count);
      OnFilled(count);
      continue;
    }
    const size_t wanted = stage_ == Stage::kGreeting ? kGreetingBytes
                          : stage_ == Stage::kExport ? kExportBytes
                                                     : kReplyBytes;
    const size_t count = std::min(bytes.size(), wanted - head_bytes_);
    std::copy_n(bytes.begin(), count, head_.begin() + static_cast<ptrdiff_t>(head_bytes_));
    head_bytes_ += count;
    bytes = bytes.subspan(count);
    if (head_bytes_ == wanted) OnHead();
  }
}

void NbdDevice::OnHead() {
  head_bytes_ = 0;
  if (stage_ == Stage::kGreeting) {
    std::string answer(20, '\0');
    auto* at = reinterpret_cast<uint8_t*>(answer.data());
    StoreBig(at, uint32_t{nbd::kFlagFixedNewstyle | nbd::kFlagNoZeroes});
    StoreBig(at + 4, nbd::kOptionMagic);
    StoreBig(at + 12, static_cast<uint32_t>(nbd::Option::kExportName));
    StoreBig(at + 16, static_cast<uint32_t>(name_.size()));
    answer += name_;
    stream_->Send({reinterpret_cast<const uint8_t*>(answer.data()), answer.size()});
    stage_ = Stage::kExport;
    return;
  }
  if (stage_ == Stage::kExport) {
    size_bytes_ = LoadBig<uint64_t>(head_.data());
    stage_ = Stage::kReady;
    return;
  }
  SP_CHECK(LoadBig<uint32_t>(head_.data()) == nbd::kSimpleReplyMagic);
  auto* io = std::bit_cast<block::BlockIo*>(LoadBig<uint64_t>(head_.data() + 8));
  const uint32_t error = LoadBig<uint32_t>(head_.data() + 4);
  if (error != 0) return io->OnDone(absl::InternalError("the server answers with an error"));
  answered_ = io;
  filled_bytes_ = 0;
  if (io->op == block::BlockOp::kWrite) Answered();
}

std::span<uint8_t> NbdDevice::DirectTarget() {
  return answered_ == nullptr ? std::span<uint8_t>() : answered_->target.subspan(filled_bytes_);
}

void NbdDevice::OnFilled(size_t size_bytes) {
  filled_bytes_ += size_bytes;
  if (filled_bytes_ == answered_->target.size()) Answered();
}

void NbdDevice::Answered() { std::exchange(answered_, nullptr)->OnDone(absl::OkStatus()); }

}  // namespace storpool::bench
