// Backups that are overdue, fail or are damaged, from what the bridge has published.
//
// Invariant: they are all warnings, because the volumes themselves are not affected.
#pragma once

#include <cstdint>

#include "lib/health/findings.h"

namespace storpool::health {

Findings OfBackups(const metadata::Leader& leader, int64_t now_seconds);

}  // namespace storpool::health
