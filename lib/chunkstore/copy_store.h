// The metadata copy on one disk: a stream of opaque bytes, in which heads mark whole states.
// Changes are appended to the current stream while the next one is written; its first head replaces
// the current one. copy_layout.h says where they lie.
//
// Invariants: after a power cut the disk has the last head whose callback ran, or a later one, with
// exactly its bytes. A replaced stream is freed only when that is durable. Memory does not depend
// on the size of a stream. A call that returns an error has changed nothing and never calls back.
//
// Reactor thread only. Callbacks may call it, but not destroy it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/chunkstore/copy_read.h"

namespace storpool::chunkstore {

class CopyStore {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;

  // On a full disk the current stream still takes appends of this size, up to half of
  // StoreUsage::loan_bytes in all.
  static constexpr size_t kSmallAppendBytes = 64u << 10;
  // It is busy while so much is not durable.
  static constexpr uint64_t kQueuedBytesMax = 8u << 20;

  // One for each opening of a store, before anything is appended to a stream. Frees the streams
  // that the last incarnation has left without a head. The store must be destroyed first.
  CopyStore(ChunkStore& store, BufferPool& pool);

  // The owner passes these StoreEvents on.
  void OnDurable(uint64_t position);
  void OnFailed(const absl::Status& status);

  // The newest durable head. NotFound: there is none. DataLoss: it is invalid.
  absl::StatusOr<CopyHead> head() const;
  // Damage to that head's stream is known, so it needs a new one. Intact ranges can still be read.
  bool damaged() const;
  // Where the next append goes. Nothing: it is neither the current nor the next stream.
  std::optional<uint64_t> EndOf(uint64_t stream) const;
  // How much the disk can take now, without what small appends may overdraw.
  uint64_t room_bytes() const { return store_.usage().free_bytes; }
  // Append and Commit fail with Unavailable, until it has written some of what it was given.
  bool busy() const { return queued_bytes_ >= kQueuedBytesMax; }

  // Begins the next stream, and abandons an earlier next one. AlreadyExists: a head has this ID.
  absl::Status Begin(uint64_t stream);
  // Frees the next stream, if there is one.
  void Abandon();
  // Append and Commit fail with NotFound unless `stream` is the current or the next one, and with
  // DataLoss if it is known to be damaged. OutOfRange: the offset is not EndOf(stream).
  // ResourceExhausted: the disk is full. InvalidArgument: above kCopyPieceBytesMax.
  absl::Status Append(uint64_t stream, uint64_t offset_bytes, std::string_view bytes);
  // Marks the stream's end with a head of up to kCopyHeadBytesMax. The next stream becomes the
  // current one at once. `done` runs in a later turn, in the order of the calls: with OK when
  // head() is this head, or with the store's failure.
  absl::Status Commit(uint64_t stream, std::string_view head_bytes, Done done);
  // Removes both streams and the head. `done` as above.
  absl::Status Discard(Done done);
  // Calls `done` when all that it was given so far is durable, at once if it is.
  void WhenWritten(Done done);

  // Reads below the size of head(), as CopyRead does. NotFound: head() is of another stream, also
  // in `done` if the stream was freed meanwhile.
  absl::Status Read(uint64_t stream, uint64_t offset_bytes, size_t size_bytes, CopyRead::Done done);

 private:
  // Records that are not durable yet.
  struct Queued {
    uint64_t position = 0;
    uint64_t size_bytes = 0;
    std::optional<absl::StatusOr<StoredStream>> head = std::nullopt;  // what `durable_` becomes
    Done done = nullptr;
  };

  absl::StatusOr<StoredStream*> Writable(uint64_t stream);
  bool IsDamaged(LineageId lineage) const;
  bool TakeRoom(StoredStream& stream, uint64_t size_bytes, bool may_overdraw);
  void AppendBlocks(StoredStream& stream, uint64_t count, std::string_view& bytes);
  void AppendHead(absl::StatusOr<StoredStream> stream, Done done);
  void Enqueue(Queued queued);
  void Free(LineageId lineage);

  ChunkStore& store_;
  BufferPool& pool_;
  absl::Status failure_;
  absl::StatusOr<StoredStream> durable_;
  std::optional<StoredStream> current_, next_;  // with all that was appended
  uint32_t begun_ = 0;                          // streams, in this incarnation
  std::optional<LineageId> unreadable_;         // a read has found damage in it
  std::deque<Queued> queued_;
  uint64_t queued_bytes_ = 0;
  std::list<CopyRead> reads_;
};

}  // namespace storpool::chunkstore
