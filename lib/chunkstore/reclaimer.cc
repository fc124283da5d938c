#include "lib/chunkstore/reclaimer.h"

#include "absl/strings/str_cat.h"

namespace storpool::chunkstore {

// A device that cannot discard after all only loses that.
Task Reclaimer::Run() {
  SegmentTable& segments = core_.segments;
  while (core_.ok()) {
    if (!HasWork()) {
      co_await core_.Rest();
      continue;
    }
    working_ = true;
    const uint32_t segment = segments.Release();
    if (discards_) {
      const absl::Status status = co_await DiscardDevice(core_.device, segments.OffsetOf(segment),
                                                         segments.segment_bytes());
      discards_ = status.ok();
      if (!discards_) {
        core_.Log(env::LogLevel::kWarning,
                  absl::StrCat("freed space is discarded no more: ", status.message()));
      }
    }
    segments.Free(segment);
    working_ = false;
    core_.Wake();
    co_await core_.Pace(4);
  }
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
