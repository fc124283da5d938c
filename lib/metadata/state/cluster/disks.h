// What becomes of a disk.
#pragma once

#include <cstdint>
#include <string>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// `failed`: the life in which it has failed; 0: it has not.
void DiskBecomes(Records& r, uint32_t disk, Disk::State state, const std::string& reason,
                 int64_t seconds, Outcome& out, uint64_t failed = 0,
                 const ErrorCause* cause = nullptr);
// It is no member of the chain any more, and is to drop what it has of it.
void PutFormer(Records& r, uint32_t disk, uint32_t chain);

}  // namespace storpool::metadata
