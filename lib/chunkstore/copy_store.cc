#include "lib/chunkstore/copy_store.h"

#include <algorithm>
#include <cstring>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

absl::Status NoSuchStream(uint64_t stream) {
  return absl::NotFoundError(
      absl::StrCat("the disk has no stream ", stream, " of the metadata copy"));
}

// Unique on the disk, so that no block of another stream passes its checksum.
LineageId LineageOfStream(Incarnation incarnation, uint32_t number) {
  constexpr uint64_t kCount = uint64_t{1} << 24;
  return LineageId(kFirstCopyLineage.value() + incarnation.value() % kCount * kCount +
                   number % kCount);
}

}  // namespace

CopyStore::CopyStore(ChunkStore& store, BufferPool& pool)
    : store_(store), pool_(pool), durable_(LoadStoredStream(store)) {
  std::set<LineageId> abandoned;
  for (const ChunkSize& chunk : store_.ChunksAbove(kCopyChain, Version())) {
    abandoned.insert(chunk.chunk.lineage);
  }
  if (durable_.ok()) {
    current_ = *durable_;
    abandoned.erase(durable_->lineage);
  }
  for (const LineageId lineage : abandoned) Free(lineage);
}

void CopyStore::OnDurable(uint64_t position) {
  while (!queued_.empty() && queued_.front().position <= position) {
    Queued written = std::move(queued_.front());
    queued_.pop_front();
    queued_bytes_ -= written.size_bytes;
    if (written.head) {
      const auto before = std::exchange(durable_, *std::move(written.head));
      if (before.ok() && (!durable_.ok() || durable_->lineage != before->lineage)) {
        Free(before->lineage);
      }
    }
    if (written.done != nullptr) written.done(absl::OkStatus());
  }
}

void CopyStore::OnFailed(const absl::Status& status) {
  failure_ = status;
  queued_bytes_ = 0;
  for (Queued& lost : std::exchange(queued_, {})) {
    if (lost.done != nullptr) lost.done(status);
  }
}

absl::StatusOr<CopyHead> CopyStore::head() const {
  SP_RETURN_IF_ERROR(durable_.status());
  return durable_->head;
}

bool CopyStore::damaged() const {
  return durable_.ok() ? IsDamaged(durable_->lineage) : absl::IsDataLoss(durable_.status());
}

bool CopyStore::IsDamaged(LineageId lineage) const {
  return unreadable_ == lineage || LoadCopyDamage(store_).contains(lineage);
}

std::optional<uint64_t> CopyStore::EndOf(uint64_t stream) const {
  if (current_ && current_->head.stream == stream) return current_->head.size_bytes;
  if (next_ && next_->head.stream == stream) return next_->head.size_bytes;
  return std::nullopt;
}

absl::Status CopyStore::Begin(uint64_t stream) {
  SP_RETURN_IF_ERROR(failure_);
  if ((current_ && current_->head.stream == stream) ||
      (durable_.ok() && durable_->head.stream == stream)) {
    return absl::AlreadyExistsError(absl::StrCat("the disk has stream ", stream,
                                                 " of the metadata copy already: use a new ID"));
  }
  Abandon();
  next_ = StoredStream();
  next_->head.stream = stream;
  next_->lineage = LineageOfStream(store_.identity().incarnation, begun_++);
  return absl::OkStatus();
}

void CopyStore::Abandon() {
  if (next_ && next_->whole_blocks() > 0) Free(next_->lineage);
  next_.reset();
}

void CopyStore::Free(LineageId lineage) {
  if (failure_.ok()) Enqueue({store_.AppendDropLineage(lineage)});
}

absl::StatusOr<StoredStream*> CopyStore::Writable(uint64_t stream) {
  SP_RETURN_IF_ERROR(failure_);
  std::optional<StoredStream>& found = next_ && next_->head.stream == stream ? next_ : current_;
  if (!found || found->head.stream != stream) return NoSuchStream(stream);
  if (IsDamaged(found->lineage)) {
    return absl::DataLossError("the disk's metadata copy is damaged: begin a new stream");
  }
  if (busy()) return absl::UnavailableError("the disk is busy with the metadata copy: try later");
  return &*found;
}

absl::Status CopyStore::Append(uint64_t stream, uint64_t offset_bytes, std::string_view bytes) {
  const absl::StatusOr<StoredStream*> found = Writable(stream);
  SP_RETURN_IF_ERROR(found.status());
  StoredStream& to = **found;
  if (offset_bytes != to.head.size_bytes) {
    return absl::OutOfRangeError(absl::StrCat("stream ", stream, " of the metadata copy ends at ",
                                              to.head.size_bytes, ", not at ", offset_bytes));
  }
  if (bytes.size() > std::min<uint64_t>(kCopyPieceBytesMax, kCopyStreamBytesMax - offset_bytes)) {
    return absl::InvalidArgumentError(
        absl::StrCat("a piece of ", bytes.size(), " bytes is too large for the metadata copy"));
  }
  const uint64_t blocks = (to.tail.size() + bytes.size()) / kBlockBytes;
  const bool may_overdraw = current_ && &to == &*current_ && bytes.size() <= kSmallAppendBytes;
  if (blocks > 0 && !TakeRoom(to, blocks * kBlockBytes, may_overdraw)) {
    return absl::ResourceExhaustedError(
        "the disk has no room for the metadata copy: delete or trim something, or add disks");
  }
  for (const uint64_t end = to.whole_blocks() + blocks; to.whole_blocks() < end;) {
    AppendBlocks(to, end - to.whole_blocks(), bytes);
  }
  to.tail.append(bytes);
  to.head.size_bytes += bytes.size();
  return absl::OkStatus();
}

// The limit is on the stream's own debt, so that the loans of chains cannot use it up.
bool CopyStore::TakeRoom(StoredStream& stream, uint64_t size_bytes, bool may_overdraw) {
  if (store_.Reserve(size_bytes)) {
    stream.overdrawn_bytes = 0;
    return true;
  }
  if (!may_overdraw || stream.overdrawn_bytes + size_bytes > store_.usage().loan_bytes / 2) {
    return false;
  }
  stream.overdrawn_bytes += size_bytes;
  store_.Overdraw(size_bytes);
  return true;
}

// One entry of up to `count` blocks: the tail, and what it takes from the front of `bytes`.
void CopyStore::AppendBlocks(StoredStream& stream, uint64_t count, std::string_view& bytes) {
  Entry entry;
  entry.place = stream.PlaceOf(stream.whole_blocks(), count);
  entry.version = Version(Epoch(1), static_cast<uint32_t>(store_.identity().incarnation.value()));
  entry.arrival = Arrival::kCommitted;
  if (stream.VersionOf(stream.whole_blocks()) != entry.version) {
    if (stream.spans.size() == StoredStream::kSpansMax) stream.spans.erase(stream.spans.begin());
    stream.spans.push_back({stream.whole_blocks(), entry.version});
  }
  const size_t size_bytes = size_t{entry.place.blocks.count} * kBlockBytes;
  const size_t taken_bytes = size_bytes - stream.tail.size();
  entry.payload = pool_.Allocate(size_bytes);
  std::memcpy(entry.payload.data(), stream.tail.data(), stream.tail.size());
  std::memcpy(entry.payload.data() + stream.tail.size(), bytes.data(), taken_bytes);
  entry.checksums = Checksums(entry.place.blocks.count, pool_);
  for (size_t i = 0; i < entry.checksums.size(); ++i) {
    entry.checksums.span()[i] = Crc32c(entry.payload.data() + i * kBlockBytes, kBlockBytes);
  }
  bytes.remove_prefix(taken_bytes);
  stream.tail.clear();
  stream.head.size_bytes += taken_bytes;
  Enqueue({store_.AppendEntry(kCopyChain, std::move(entry)), size_bytes});
}

absl::Status CopyStore::Commit(uint64_t stream, std::string_view head_bytes, Done done) {
  const absl::StatusOr<StoredStream*> found = Writable(stream);
  SP_RETURN_IF_ERROR(found.status());
  if (head_bytes.size() > kCopyHeadBytesMax) {
    return absl::InvalidArgumentError(absl::StrCat("a head of the metadata copy has at most ",
                                                   kCopyHeadBytesMax, " bytes, not ",
                                                   head_bytes.size()));
  }
  (*found)->head.bytes = head_bytes;
  AppendHead(**found, std::move(done));
  if (next_ && next_->head.stream == stream) current_ = std::exchange(next_, std::nullopt);
  return absl::OkStatus();
}

absl::Status CopyStore::Discard(Done done) {
  SP_RETURN_IF_ERROR(failure_);
  Abandon();
  current_.reset();
  AppendHead(absl::NotFoundError("the disk's metadata copy was discarded"), std::move(done));
  return absl::OkStatus();
}

// It counts as a block at least, which bounds the number of heads that wait.
void CopyStore::AppendHead(absl::StatusOr<StoredStream> stream, Done done) {
  std::string note = stream.ok() ? stream->Encode() : "";
  const uint64_t size_bytes = std::max<uint64_t>(note.size(), kBlockBytes);
  Enqueue({store_.AppendNote(kCopyHeadNote, std::move(note)), size_bytes, std::move(stream),
           std::move(done)});
}

void CopyStore::WhenWritten(Done done) {
  if (queued_.empty()) return done(failure_);
  Enqueue({.position = queued_.back().position, .done = std::move(done)});
}

void CopyStore::Enqueue(Queued queued) {
  queued_bytes_ += queued.size_bytes;
  queued_.push_back(std::move(queued));
}

absl::Status CopyStore::Read(uint64_t stream, uint64_t offset_bytes, size_t size_bytes,
                             CopyRead::Done done) {
  SP_RETURN_IF_ERROR(failure_);
  SP_RETURN_IF_ERROR(durable_.status());
  if (durable_->head.stream != stream) return NoSuchStream(stream);
  const auto read = reads_.emplace(reads_.end(), store_, pool_, *durable_);
  auto on_read = [this, read, stream, lineage = durable_->lineage,
                  done = std::move(done)](absl::StatusOr<std::string> bytes) mutable {
    reads_.erase(read);
    if (absl::IsDataLoss(bytes.status()) && failure_.ok()) {
      if (!durable_.ok() || durable_->lineage != lineage) return done(NoSuchStream(stream));
      unreadable_ = lineage;
    }
    done(std::move(bytes));
  };
  absl::Status started = read->Start(offset_bytes, size_bytes, std::move(on_read));
  if (!started.ok()) reads_.erase(read);
  return started;
}

}  // namespace storpool::chunkstore
