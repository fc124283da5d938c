#include "cli/image/sparse_copy.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <deque>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kPieceBytes = 1 << 20;
constexpr size_t kPiecesInFlight = 16;

// Hands the data of an image to the worker threads.
class PieceQueue {
 public:
  PieceQueue(RawImage& image, const CopyProgress& progress) : image_(image), progress_(progress) {}

  // Takes the result of the caller's previous piece. Returns an offset and a size.
  std::optional<std::pair<uint64_t, uint64_t>> Next(const absl::Status& previous) {
    const std::lock_guard lock(mutex_);
    status_.Update(previous);
    while (status_.ok() && offset_ < image_.size_bytes()) {
      status_ = Refill();
      if (!status_.ok()) break;
      const auto [left, hole] = extents_.front();
      const uint64_t size = hole ? left : std::min(left, kPieceBytes - offset_ % kPieceBytes);
      extents_.front().size_bytes -= size;
      if (size == left) extents_.pop_front();
      offset_ += size;
      if (!hole) return std::pair(offset_ - size, size);
    }
    return std::nullopt;
  }
  // Once the workers have ended.
  const absl::Status& status() const { return status_; }

 private:
  absl::Status Refill() {
    SP_RETURN_IF_ERROR(
        progress_(static_cast<double>(offset_) / static_cast<double>(image_.size_bytes())));
    if (!extents_.empty()) return absl::OkStatus();
    const auto extents = image_.Map(offset_);
    if (extents.ok()) extents_.assign(extents->begin(), extents->end());
    return extents.status();
  }

  RawImage& image_;
  const CopyProgress& progress_;
  std::mutex mutex_;
  uint64_t offset_ = 0;
  std::deque<block::Extent> extents_;  // from `offset_` on
  absl::Status status_;
};

// The length of the leading blocks that are all zero, or all not.
size_t RunOfBlocks(std::span<const uint8_t> bytes, bool zero) {
  static constexpr std::array<uint8_t, kBlockBytes> kZeros = {};
  for (size_t at = 0; at < bytes.size(); at += kBlockBytes) {
    const size_t size = std::min(kZeros.size(), bytes.size() - at);
    if ((std::memcmp(&bytes[at], kZeros.data(), size) == 0) != zero) return at;
  }
  return bytes.size();
}

}  // namespace

absl::Status ForEachDataPiece(RawImage& image, const CopyProgress& progress,
                              const PieceVisitor& visit) {
  PieceQueue queue(image, progress);
  std::array<std::thread, kPiecesInFlight> workers;
  for (std::thread& worker : workers) {
    worker = std::thread([&queue, &visit] {
      absl::Status status;
      while (const auto piece = queue.Next(status)) status = visit(piece->first, piece->second);
    });
  }
  for (std::thread& worker : workers) worker.join();
  return queue.status();
}

absl::Status CopySparse(RawImage& source, RawImage& target, const CopyProgress& progress) {
  return ForEachDataPiece(source, progress, [&](uint64_t offset, uint64_t size) -> absl::Status {
    std::vector<uint8_t> buffer(size);
    const std::span<uint8_t> bytes(buffer);
    SP_RETURN_IF_ERROR(source.Read(offset, bytes));
    for (size_t at = RunOfBlocks(bytes, /*zero=*/true); at < size;) {
      const size_t data = RunOfBlocks(bytes.subspan(at), /*zero=*/false);
      SP_RETURN_IF_ERROR(target.Write(offset + at, bytes.subspan(at, data)));
      at += data + RunOfBlocks(bytes.subspan(at + data), /*zero=*/true);
    }
    return absl::OkStatus();
  });
}

}  // namespace storpool::cli
