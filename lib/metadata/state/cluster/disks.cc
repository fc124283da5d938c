#include "lib/metadata/state/cluster/disks.h"

#include <string>

#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/core/versions.h"

namespace storpool::metadata {

void DiskBecomes(Records& r, uint32_t disk, Disk::State state, const std::string& reason,
                 int64_t seconds, Outcome& out, uint64_t failed, const ErrorCause* cause) {
  const DiskRecord* known = r.disks.Find(disk);
  if (known == nullptr) return;
  DiskRecord record = *known;
  if (record.disk().state() == Disk::UP) {
    record.set_down_since_seconds(seconds);
    record.set_left_generation(r.cluster.generation());
  }
  record.mutable_disk()->set_state(state);
  record.mutable_disk()->set_state_reason(reason);
  record.mutable_disk()->clear_state_cause();
  if (cause != nullptr) *record.mutable_disk()->mutable_state_cause() = *cause;
  if (failed != 0) record.set_failed_incarnation(failed);
  r.disks.Put(disk, record);
  Touch(r, "disks", out);
}

void PutFormer(Records& r, uint32_t disk, uint32_t chain) {
  if (IsKeptAside(r, disk, chain)) return;
  FormerRecord former;
  former.set_disk(disk);
  former.set_chain(chain);
  r.formers.Put({disk, chain}, former);
}

}  // namespace storpool::metadata
