#include "lib/chunkstore/reclaimer.h"

#include <bit>

#include "absl/strings/str_cat.h"

namespace storpool::chunkstore {

Task Reclaimer::Run() {
  while (core_.ok()) {
    if (!HasWork()) {
      co_await core_.Rest();
      continue;
    }
    working_ = true;
    if (core_.segments.MayReleaseSegment()) {
      SP_RETURN_CO(co_await FreeSegment());
    } else {
      SP_RETURN_CO(co_await FreeCells());
    }
    working_ = false;
    core_.Wake();
    co_await core_.Pace(4);
  }
  co_return core_.failure;
}

Task Reclaimer::FreeSegment() {
  SegmentTable& segments = core_.segments;
  const uint32_t segment = segments.Release();
  SP_RETURN_CO(co_await Discard(segments.OffsetOf(segment), segments.segment_bytes()));
  segments.Free(segment);
  co_return absl::OkStatus();
}

// Cells that clients are about to write are not worth the wait.
Task Reclaimer::FreeCells() {
  SegmentTable& segments = core_.segments;
  const CellTable::Emptied released = segments.ReleaseCells();
  const bool are_awaited =
      core_.load.is_heavy() && segments.cells().free_count() < kSegmentCellsMax;
  for (CellTable::Mask left = are_awaited ? 0 : released.cells; left != 0;) {
    const int first = std::countr_zero(left);
    const uint64_t count = std::countr_one(left >> first);
    SP_RETURN_CO(co_await Discard(segments.OffsetOf(released.segment) + OffsetOfCell(first),
                                  count * kCellBytes));
    left &= left + (CellTable::Mask{1} << first);  // clears the lowest run
  }
  segments.FreeCells(released);
  co_return absl::OkStatus();
}

// A device that cannot discard after all only loses that.
Task Reclaimer::Discard(uint64_t offset_bytes, uint64_t size_bytes) {
  if (!discards_) co_return absl::OkStatus();
  const absl::Status status = co_await DiscardDevice(core_.device, offset_bytes, size_bytes);
  discards_ = status.ok();
  if (!discards_) {
    core_.Log(env::LogLevel::kWarning,
              absl::StrCat("freed space is discarded no more: ", status.message()));
  }
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
