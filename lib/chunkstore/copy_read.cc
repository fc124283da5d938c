#include "lib/chunkstore/copy_read.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::chunkstore {

CopyRead::CopyRead(ChunkStore& store, BufferPool& pool, StoredStream stream)
    : store_(store), pool_(pool), stream_(std::move(stream)) {
  // The store has no line of the lineage, so nothing reports it as a volume.
  model::Line one_layer;
  one_layer.layers = {{kCopyLayer, kCopyStreamBytesMax, kCopyStreamBytesMax}};
  line = std::make_shared<const model::LineView>(one_layer);
  layer = kCopyLayer;
}

absl::Status CopyRead::Start(uint64_t offset_bytes, size_t size_bytes, Done done) {
  const uint64_t stream_bytes = stream_.head.size_bytes;
  if (size_bytes == 0 || size_bytes > kCopyPieceBytesMax || offset_bytes > stream_bytes ||
      size_bytes > stream_bytes - offset_bytes) {
    return absl::OutOfRangeError(absl::StrCat(
        "cannot read ", size_bytes, " bytes at offset ", offset_bytes, " of the metadata copy: it ",
        "has ", stream_bytes, " bytes, and a read takes 1 to ", kCopyPieceBytesMax));
  }
  next_bytes_ = offset_bytes;
  end_bytes_ = offset_bytes + size_bytes;
  done_ = std::move(done);
  bytes_.reserve(size_bytes);
  ReadNextBlocks();
  return absl::OkStatus();
}

// The tail's block is looked up like the others, so every read ends in a later turn.
void CopyRead::ReadNextBlocks() {
  const uint64_t first = next_bytes_ / kBlockBytes;
  const uint64_t count = (end_bytes_ - 1) / kBlockBytes + 1 - first;
  const Place place = stream_.PlaceOf(first, std::min<uint64_t>(count, kRequestBlocksMax));
  results_.resize(place.blocks.count);
  blocks_ = pool_.Allocate(size_t{place.blocks.count} * kBlockBytes);
  chunk = {place.lineage, place.chunk};
  blocks = place.blocks;
  results = results_;
  target = blocks_.data();
  store_.Read(this);
}

void CopyRead::OnDone(const absl::Status& status) {
  const absl::Status taken = status.ok() ? TakeBlocks() : status;
  if (taken.ok() && next_bytes_ < end_bytes_) return ReadNextBlocks();
  Done done = std::move(done_);
  if (!taken.ok()) return done(taken);
  done(std::move(bytes_));
}

absl::Status CopyRead::TakeBlocks() {
  for (size_t i = 0; i < results_.size(); ++i) {
    const uint64_t block = next_bytes_ / kBlockBytes;
    const BlockResult& result = results_[i];
    const char* from = reinterpret_cast<const char*>(blocks_.data()) + i * kBlockBytes;
    if (block == stream_.whole_blocks()) {
      from = stream_.tail.data();
    } else if (result.state != BlockResult::State::kData ||
               result.version != stream_.VersionOf(block).value_or(result.version)) {
      return absl::DataLossError(absl::StrCat("the disk's metadata copy is damaged at offset ",
                                              block * kBlockBytes, ": use another disk"));
    }
    const uint64_t end = std::min(end_bytes_, (block + 1) * kBlockBytes);
    bytes_.append(from + next_bytes_ % kBlockBytes, end - next_bytes_);
    next_bytes_ = end;
  }
  return absl::OkStatus();
}

}  // namespace storpool::chunkstore
