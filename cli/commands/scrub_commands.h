// What `disk list` and `disk ID info` say of scrubs.
#pragma once

#include <string>

#include "storpool/v1/cluster.pb.h"

namespace storpool::cli {

// "40 %, 3 h left", "paused at 40 %", "paused"; empty if none is under way or paused.
std::string ProgressOf(const DiskScrub& scrub);
// "2026-12-31 18:30:00, 3 errors found, 3 healed"; empty if there is nothing to say.
std::string ResultOf(const DiskScrub& scrub);

}  // namespace storpool::cli
