// While a cluster is restored from a backup (R22): it waits until every known node has said what it
// knows, or is forgotten.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Whether it changes lines, or the volumes and snapshots on them.
bool ChangesLines(Command::WhatCase what);
// In restore mode: the version that the state had in the backup, or at the rollback.
uint64_t RestoredVersion(const Records& r);
absl::Status CheckNotRestoring(const Records& r);
// Whether the command may be applied already.
absl::Status CheckRestored(const Records& r, const Command& command);
void NoLongerAwait(Records& r, uint32_t node, Outcome& out);

// Whether a restore could undo a withdrawal of access.
bool HasAccessRules(const Records& r);

}  // namespace storpool::metadata
