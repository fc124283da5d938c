// One read of a range of the metadata copy's stream. It writes nothing, so offline disks use it
// too.
//
// Invariant: it returns the bytes that the head covered when it began, or an error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/chunkstore/copy_layout.h"

namespace storpool::chunkstore {

class CopyRead : private ReadOp {
 public:
  // DataLoss: a block is damaged or missing. Other errors are those of the store.
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::string>)>;

  CopyRead(ChunkStore& store, BufferPool& pool, StoredStream stream);

  // Once. After OK, `done` runs in a later turn and may destroy this object, which must live until
  // then. OutOfRange: not 1 to kCopyPieceBytesMax bytes within the head's size.
  absl::Status Start(uint64_t offset_bytes, size_t size_bytes, Done done);

 private:
  void ReadNextBlocks();
  void OnDone(const absl::Status& status) override;
  absl::Status TakeBlocks();

  ChunkStore& store_;
  BufferPool& pool_;
  const StoredStream stream_;
  uint64_t next_bytes_ = 0;  // offsets in the stream
  uint64_t end_bytes_ = 0;
  std::vector<BlockResult> results_;
  Buffer blocks_;
  std::string bytes_;
  Done done_;
};

}  // namespace storpool::chunkstore
