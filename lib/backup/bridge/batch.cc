#include "lib/backup/bridge/batch.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/limits.h"

namespace storpool::backup {
namespace {

// Requests of other clients queue behind these.
constexpr uint32_t kBatchRequestsMax = 16;
constexpr uint64_t kBatchBytesMax = uint64_t{1} << 20;
constexpr uint64_t kPieceBytes = uint64_t{512} << 10;  // one cell (design 4.22)
// Backups run beside guests every day, and nobody waits for them as for a restore.
constexpr uint64_t kReadPieceBytes = uint64_t{128} << 10;
constexpr uint64_t kReadCostFactor = 4;

}  // namespace

// Deletes itself when it is done.
class Batch::Request final : public block::BlockIo {
 public:
  Request(std::shared_ptr<Batch> batch, const Transfer& piece, BufferPool& pool)
      : batch_(std::move(batch)), data_(piece.data) {
    offset_bytes = piece.range.begin;
    size_bytes = piece.range.end - piece.range.begin;
    if (piece.op == Transfer::Op::kZero) {
      op = block::BlockOp::kWriteZeroes;
    } else if (piece.op == Transfer::Op::kWrite) {
      op = block::BlockOp::kWrite;
      payload = pool.Copy({reinterpret_cast<const uint8_t*>(data_), size_bytes});
    } else {
      read_ = pool.Allocate(size_bytes);
      target = read_.span();
    }
  }

  uint64_t cost_bytes() const {
    return read_.empty() ? std::min(size_bytes, kPieceBytes) : kReadCostFactor * size_bytes;
  }
  void CopyOut() const {
    if (!read_.empty()) std::memcpy(data_, read_.data(), size_bytes);
  }
  void OnDone(const absl::Status& status) override {
    batch_->OnDone(*this, status);
    delete this;
  }

 private:
  const std::shared_ptr<Batch> batch_;
  char* const data_;
  Buffer read_;
};

std::shared_ptr<Batch> Batch::Start(std::shared_ptr<block::BlockDevice> device,
                                    const std::vector<Transfer>& transfers,
                                    std::function<void(const absl::Status&)> done) {
  auto batch = std::make_shared<Batch>();
  batch->device_ = std::move(device);
  batch->left_.assign(transfers.rbegin(), transfers.rend());
  batch->done_ = std::move(done);
  batch->StartMore();
  return batch;
}

void Batch::StartMore() {
  if (!status_.ok() || done_ == nullptr) left_.clear();
  while (!left_.empty() && requests_ < kBatchRequestsMax && request_bytes_ < kBatchBytesMax) {
    Transfer& next = left_.back();
    Transfer piece = next;
    const uint64_t limit = next.op == Transfer::Op::kZero   ? uint64_t{kChunkBytes}
                           : next.op == Transfer::Op::kRead ? kReadPieceBytes
                                                            : kPieceBytes;
    piece.range.end = std::min(next.range.end, (next.range.begin / limit + 1) * limit);
    if (next.data != nullptr) next.data += piece.range.end - piece.range.begin;
    next.range.begin = piece.range.end;
    if (next.range.begin == next.range.end) left_.pop_back();
    auto* request = new Request(shared_from_this(), piece, device_->pool());
    ++requests_;
    request_bytes_ += request->cost_bytes();
    device_->Start(request);
  }
  if (requests_ > 0) return;
  device_.reset();
  if (done_ != nullptr) std::exchange(done_, nullptr)(status_);
}

void Batch::OnDone(const Request& request, const absl::Status& status) {
  --requests_;
  request_bytes_ -= request.cost_bytes();
  if (status.ok() && done_ != nullptr) request.CopyOut();
  const bool is_final =
      status.ok() || absl::IsDataLoss(status) || absl::IsResourceExhausted(status);
  status_.Update(is_final ? status : absl::UnavailableError(status.message()));
  StartMore();
}

}  // namespace storpool::backup
