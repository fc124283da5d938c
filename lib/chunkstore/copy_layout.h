// Where a disk keeps the stream of the metadata copy (docs/internals/disk-format.md section 13):
// its whole blocks are committed entries of a reserved chain, and a note holds the rest with the
// head.
//
// Invariants: the note follows the blocks that it covers in the log. A store leaves the reserved
// chain out of TakeChains, NextChunk, Uncertain and a scrub's flaws; it notes such damage instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/chunkstore/chunk_store.h"

namespace storpool::chunkstore {

// Tables count from 1, and none has so many chains.
inline constexpr ChainId kCopyChain(TableId(0), UINT16_MAX);
inline constexpr LayerId kCopyLayer(1);
// Each stream has a lineage of its own from here on. Those of volumes count from 1.
inline constexpr LineageId kFirstCopyLineage(uint64_t{UINT16_MAX} << 48);

inline constexpr char kCopyHeadNote[] = "copy/head";
inline constexpr char kCopyDamageNote[] = "copy/damaged";

inline constexpr size_t kCopyHeadBytesMax = 256;
inline constexpr size_t kCopyPieceBytesMax = kRequestBytesMax;  // of one append or read
inline constexpr uint64_t kCopyStreamBytesMax = uint64_t{1} << 40;

// The first `size_bytes` of a stream are a whole state, which `bytes` describes.
struct CopyHead {
  uint64_t stream = 0;
  uint64_t size_bytes = 0;
  std::string bytes;

  bool operator==(const CopyHead&) const = default;
};

// What the head note says.
struct StoredStream {
  // A crash leaves blocks behind the head, which the next incarnation writes again. Only the
  // version tells the two apart, if a salvage has lost the later record.
  struct Span {
    uint64_t first_block = 0;
    Version version;
  };
  static constexpr size_t kSpansMax = 32;

  // Nothing: the block is older than the spans that are kept.
  std::optional<Version> VersionOf(uint64_t block) const;
  // Where the stream's blocks from `first` on lie, up to the end of their chunk.
  Place PlaceOf(uint64_t first, uint64_t count) const;
  uint64_t whole_blocks() const { return head.size_bytes / kBlockBytes; }
  std::string Encode() const;

  CopyHead head;
  LineageId lineage;
  uint64_t overdrawn_bytes = 0;  // taken beyond the disk's capacity since it last had room
  std::vector<Span> spans;       // the newest ones, ascending
  std::string tail;              // the bytes after the last whole block
};

// NotFound: the disk has no stream. DataLoss: the note is invalid.
absl::StatusOr<StoredStream> LoadStoredStream(const ChunkStore& store);

// The lineages of streams in which an opening or a scrub has found damage.
std::set<LineageId> LoadCopyDamage(const ChunkStore& store);
std::string EncodeCopyDamage(const std::set<LineageId>& lineages);

// StoreUsage::stored_bytes without the blocks of streams.
uint64_t StoredVolumeBytes(const ChunkStore& store);

}  // namespace storpool::chunkstore
