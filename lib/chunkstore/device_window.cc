#include "lib/chunkstore/device_window.h"

#include <algorithm>

#include "lib/base/check.h"

namespace storpool::chunkstore {

// Where a whole window cannot be read no more than what is asked for is read, until it is passed:
// one bad sector makes only itself unreadable, and costs two failing reads rather than one for each
// step.
Task DeviceWindow::Load(uint64_t offset, uint64_t bytes, uint64_t limit) {
  SP_CHECK(offset < limit && bytes <= memory_.size());
  const uint64_t wanted = std::min(bytes, limit - offset);
  if (Has(offset, wanted)) co_return absl::OkStatus();
  start_ = offset;
  size_ = 0;
  if (offset < bad_from_ || offset >= bad_until_) {
    const uint64_t whole = std::min<uint64_t>(memory_.size(), limit - offset);
    const absl::Status read = co_await ReadDevice(device_, offset, memory_.span().first(whole));
    if (read.ok()) size_ = whole;
    if (!absl::IsDataLoss(read)) co_return read;
    bad_from_ = offset;
    bad_until_ = offset + whole;
  }
  SP_RETURN_CO(co_await ReadDevice(device_, offset, memory_.span().first(wanted)));
  size_ = wanted;
  co_return absl::OkStatus();
}

std::span<const uint8_t> DeviceWindow::At(uint64_t offset) const {
  return memory_.span().subspan(offset - start_, start_ + size_ - offset);
}

}  // namespace storpool::chunkstore
