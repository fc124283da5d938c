// One request to a device, for tests that wait for it.
#pragma once

#include <optional>
#include <vector>

#include "lib/env/device.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::env::nvme {

struct OneIo final : DeviceIo {
  OneIo(Op what, uint64_t at_bytes, size_t size_bytes, uint8_t fill = 0)
      : bytes(size_bytes, fill), slice{bytes.data(), bytes.size()} {
    op = what;
    offset_bytes = at_bytes;
    slices = {&slice, 1};
  }
  void OnDone(const absl::Status& status) override { ended = status; }

  absl::Status Run(PosixReactor& reactor, Device& device) {
    device.Queue(this);
    reactor.RunUntil([this] { return ended.has_value(); }, Duration::Seconds(30));
    return ended.value_or(absl::InternalError("it has not ended"));
  }

  std::vector<uint8_t> bytes;
  IoSlice slice;
  std::optional<absl::Status> ended;
};

}  // namespace storpool::env::nvme
