#include "lib/chunkstore/usable_size.h"

#include "lib/base/check.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/room.h"

namespace storpool::chunkstore {

absl::StatusOr<uint64_t> UsableSize(uint64_t device_bytes) {
  Superblock superblock;
  SP_RETURN_IF_ERROR(ChooseGeometry({.size_bytes = device_bytes}, &superblock));
  return Room::Of(superblock.segments, superblock.segment_bytes, 0, 0).usable_bytes();
}

}  // namespace storpool::chunkstore
