// Restore mode: what a newer metadata copy from the disks adds to the state (design 6.16).
#pragma once

#include <vector>

#include "absl/status/statusor.h"
#include "lib/metadata/leader/restore/restored_security.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

struct CopyContents {
  // Includes lines that no node has, because their volumes were never written, and deletions.
  std::vector<Line> lines;
  std::vector<RecordsFound> records;  // one record each; nodes precede their disks
  SecurityOfCopy security;
};

absl::StatusOr<CopyContents> ReadMetadataCopy(const Ark& copy, const Records& own);

}  // namespace storpool::metadata
