// Commands that read and write as one step, which the device sees to: COMPARE AND WRITE, ORWRITE.
#include <algorithm>
#include <functional>

#include "lib/base/limits.h"
#include "lib/frontends/scsi/task.h"

namespace storpool::scsi {

void Task::CompareAndWrite() {
  if (data_.empty()) return End(kGood);
  BufferPool& pool = unit_.device().pool();
  held_ = pool.Copy(data_.span().first(kSectorBytes));
  target = held_.span();
  payload = data_.Slice(kSectorBytes, kSectorBytes);
  Start(block::BlockOp::kCompareAndWrite, command_.offset_bytes, kSectorBytes);
}

// Block by block, each again if somebody else was first: no bit that anybody sets is lost.
void Task::OrWrite() {
  while (done_bytes_ < data_.size()) {
    const uint64_t at = command_.offset_bytes + done_bytes_;
    const size_t bytes =
        std::min<size_t>(kBlockBytes - at % kBlockBytes, data_.size() - done_bytes_);
    target = held_.span().subspan(done_bytes_, bytes);
    payload = unit_.device().pool().Allocate(bytes);
    std::ranges::transform(target, data_.span().subspan(done_bytes_), payload.data(),
                           std::bit_or<uint8_t>());
    if (!std::ranges::equal(target, payload.span()))
      return Start(block::BlockOp::kCompareAndWrite, at, bytes);
    done_bytes_ += bytes;
  }
  End(kGood);
}

}  // namespace storpool::scsi
