// The steps of recovery that need no operator (design 5.5e, 5.5h).
//
// Invariant: none of them loses an acknowledged write.
#pragma once

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/disks/disk_losses.h"

namespace storpool::metadata {

class AutomaticRecovery {
 public:
  AutomaticRecovery(const Context& context, const DiskLosses& disk_losses)
      : context_(context), disk_losses_(disk_losses) {}

  // Continues the chains whose last mirrors are given up, if a survivor provably has every write.
  void Tick(Instant now);
  // Takes a disk out of the chains of which it has writes that they lack.
  void OnReport(const DiskRoom& room);

 private:
  bool AwaitsMirror(const ChainRecord& record, Instant now) const;

  const Context& context_;
  const DiskLosses& disk_losses_;
  bool recovering_ = false;  // a command is in the log, not yet applied
};

}  // namespace storpool::metadata
