// Reads the stream of the metadata copy from a recovered offline disk.
//
// Invariant: it returns exactly the bytes of the disk's newest head, or an error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/offline/offline_disk.h"

namespace storpool::offline {

// NotFound: the disk has no stream. DataLoss: its head is invalid.
absl::StatusOr<chunkstore::CopyHead> CopyHeadOf(OfflineDisk& disk);

// As chunkstore::CopyRead. If it needs a lost index table, the store is recovered again with the
// table rebuilt.
absl::StatusOr<std::string> ReadCopyStream(OfflineDisk& disk, uint64_t offset_bytes,
                                           size_t size_bytes);

}  // namespace storpool::offline
