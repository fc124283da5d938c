#include "lib/offline/copy_reader.h"

#include <utility>

#include "lib/base/check.h"
#include "lib/chunkstore/copy_read.h"

namespace storpool::offline {
namespace {

absl::StatusOr<std::string> ReadStreamOnce(OfflineDisk& disk, uint64_t offset_bytes,
                                           size_t size_bytes) {
  absl::StatusOr<chunkstore::StoredStream> stream = chunkstore::LoadStoredStream(disk.store());
  SP_RETURN_IF_ERROR(stream.status());
  chunkstore::CopyRead read(disk.store(), disk.loop().pool, *std::move(stream));
  absl::StatusOr<std::string> bytes;
  bool has_ended = false;
  SP_RETURN_IF_ERROR(read.Start(offset_bytes, size_bytes, [&](absl::StatusOr<std::string> result) {
    bytes = std::move(result);
    has_ended = true;
  }));
  disk.loop().run_until([&] { return has_ended; });
  return bytes;
}

}  // namespace

absl::StatusOr<chunkstore::CopyHead> CopyHeadOf(OfflineDisk& disk) {
  const absl::StatusOr<chunkstore::StoredStream> stream =
      chunkstore::LoadStoredStream(disk.store());
  SP_RETURN_IF_ERROR(stream.status());
  return stream->head;
}

absl::StatusOr<std::string> ReadCopyStream(OfflineDisk& disk, uint64_t offset_bytes,
                                           size_t size_bytes) {
  absl::StatusOr<std::string> bytes = ReadStreamOnce(disk, offset_bytes, size_bytes);
  if (!chunkstore::NeedsIndexRepair(bytes.status())) return bytes;
  SP_RETURN_IF_ERROR(disk.Recover(chunkstore::Repair::kIndex));
  return ReadStreamOnce(disk, offset_bytes, size_bytes);
}

}  // namespace storpool::offline
