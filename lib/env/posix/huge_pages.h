// Transparent huge pages for buffer pools. A large buffer is then one piece of physical memory, so
// the kernel pins it at once and gives it to the drive as one request.
//
// Invariant: where the kernel has no huge page to give, the memory is made of ordinary pages.
#pragma once

#include "lib/base/buffer.h"

namespace storpool::env {

const ArenaSource& HugePages();

}  // namespace storpool::env
