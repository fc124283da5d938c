// EXTENDED COPY: the data pass through this process, a MiB at a time, and not through the host.
#include <algorithm>

#include "lib/base/limits.h"
#include "lib/frontends/scsi/task.h"

namespace storpool::scsi {

void Task::BeginCopy() {
  copy_ = ParseCopyList(data_.span());
  if (!copy_.refusal.good() || copy_.sectors == 0) return End(copy_.refusal);
  from_ = nexus_.ReachOf(copy_.from);
  to_ = nexus_.ReachOf(copy_.to);
  if (from_.unit == nullptr || to_.unit == nullptr) return End(kCopyUnitUnreachable);
  if (to_.unit->device().info().read_only) return End(kWriteProtected);
  Copy(block::BlockOp::kRead);
}

// Sizes and reservations may change on the way, so each step looks at them.
void Task::Copy(block::BlockOp what) {
  if (!IsWithin({copy_.from_sector, copy_.sectors}, from_.unit->device().info()) ||
      !IsWithin({copy_.to_sector, copy_.sectors}, to_.unit->device().info())) {
    return End(kCopyAborted);
  }
  if (!from_.unit->Allows(from_.as, Access::kReads) || !to_.unit->Allows(to_.as, Access::kWrites)) {
    return End(kReservationConflict);
  }
  const uint32_t sectors = std::min(copy_.sectors, kTransferBytesMax / kSectorBytes);
  // From the end, where it would else write over what it has yet to read.
  const bool goes_back =
      from_.unit == to_.unit && copy_.to_sector - copy_.from_sector < copy_.sectors;
  const uint32_t skipped = goes_back ? copy_.sectors - sectors : 0;
  op = what;
  size_bytes = uint64_t{sectors} * kSectorBytes;
  if (what == block::BlockOp::kRead) {
    offset_bytes = (copy_.from_sector + skipped) * kSectorBytes;
    payload = to_.unit->device().pool().Allocate(size_bytes);
    target = payload.span();
    return from_.unit->device().Start(this);
  }
  offset_bytes = (copy_.to_sector + skipped) * kSectorBytes;
  copy_.sectors -= sectors;
  if (!goes_back) {
    copy_.from_sector += sectors;
    copy_.to_sector += sectors;
  }
  if (to_.unit.get() != &unit_) to_.unit->AddStraggler();
  to_.unit->device().Start(this);
}

void Task::OnCopied(const absl::Status& status) {
  const bool has_read = op == block::BlockOp::kRead;
  if (!has_read && to_.unit.get() != &unit_) to_.unit->RemoveStraggler();
  if (is_aborted_ || !status.ok() || copy_.sectors == 0) return End(ResultOf(status));
  if (!has_read) return Copy(block::BlockOp::kRead);
  const bool is_hole = std::ranges::all_of(target, [](uint8_t byte) { return byte == 0; });
  Copy(is_hole ? block::BlockOp::kWriteZeroes : block::BlockOp::kWrite);  // A thin disk stays thin.
}

}  // namespace storpool::scsi
