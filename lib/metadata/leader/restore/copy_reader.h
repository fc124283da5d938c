// Restore mode: what a newer metadata copy adds to the state, where it does not replace it (design
// 6.16). New kinds of records get no code here, unless they grant access.
#pragma once

#include <vector>

#include "lib/metadata/leader/restore/restored_security.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

struct CopyContents {
  // Includes lines that no node has, because their volumes were never written, and deletions.
  std::vector<Line> lines;
  std::vector<RecordsFound> records;  // one record each; nodes precede their disks
};

CopyContents ContentsOfCopy(const Records& copy, const Records& own);
// A copy of the scope ACCESS is enough.
SecurityOfCopy AccessOfCopy(const Records& copy, const Records& own);

}  // namespace storpool::metadata
