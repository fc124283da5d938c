#include "cli/image/volume_image.h"

#include <future>

#include "lib/base/check.h"

namespace storpool::cli {
namespace {

constexpr uint32_t kExtentsPerRequest = 1024;

struct BlockingIo final : block::BlockIo {
  // The waiter may destroy this before set_value returns.
  void OnDone(const absl::Status& status) override { std::exchange(done, {}).set_value(status); }
  std::promise<absl::Status> done;
};

}  // namespace

absl::StatusOr<std::vector<block::Extent>> VolumeImage::Map(uint64_t offset_bytes) {
  std::vector<block::Extent> extents(kExtentsPerRequest);
  BlockingIo io;
  io.op = block::BlockOp::kBlockStatus;
  io.offset_bytes = offset_bytes;
  io.size_bytes = size_bytes_ - offset_bytes;
  io.extents = extents.data();
  io.extents_max = kExtentsPerRequest;
  std::future<absl::Status> done = io.done.get_future();
  client_.WithDevice(name_, [this, &io](const embed::ClientServer::Device& device) {
    if (device == nullptr) return io.OnDone(absl::AbortedError(name_ + " was detached"));
    device->Start(&io);
  });
  SP_RETURN_IF_ERROR(done.get());
  extents.resize(io.extents_count);
  return extents;
}

}  // namespace storpool::cli
