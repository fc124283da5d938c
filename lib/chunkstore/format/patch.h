// What the index is made of (design 4.4). A *strip* is 64 blocks of a chunk; a *patch* says where
// some blocks of one strip of one layer are. What a strip holds is its patches laid over each
// other, the newest on top.
//
// Always holds: a patch knows nothing of versions or lines; who makes one has decided what counts.
#pragma once

#include <bit>
#include <compare>
#include <cstdint>
#include <cstring>

#include "lib/chunkstore/format/format.h"

namespace storpool::chunkstore {

inline constexpr uint32_t kStripBlocks = 64;
inline constexpr uint32_t kStripsPerChunk = kBlocksPerChunk / kStripBlocks;

// A bit for each block of a strip.
using BlockMask = uint64_t;
inline constexpr BlockMask kAllBlocks = ~BlockMask{0};

constexpr BlockMask MaskOf(uint32_t block) { return BlockMask{1} << block % kStripBlocks; }
constexpr BlockMask MaskBelow(uint64_t blocks) {
  return blocks >= kStripBlocks ? kAllBlocks : (BlockMask{1} << blocks) - 1;
}
// Those of `blocks` of a chunk that lie in its strip number `strip`.
constexpr BlockMask MaskOf(BlockRange blocks, uint32_t strip) {
  const uint32_t begin = strip * kStripBlocks;
  return MaskBelow(blocks.end() > begin ? blocks.end() - begin : 0) &
         ~MaskBelow(blocks.first > begin ? blocks.first - begin : 0);
}
constexpr uint32_t CountOf(BlockMask mask) { return static_cast<uint32_t>(std::popcount(mask)); }
// What a patch counts for when runs are compared: one that only takes away may take a whole strip.
constexpr uint32_t WeightOf(BlockMask mask) { return mask == 0 ? kStripBlocks : CountOf(mask); }

// For `for (const uint32_t block : BlocksOf(mask))`.
class BlocksOf {
 public:
  explicit constexpr BlocksOf(BlockMask mask) : left_(mask) {}
  BlocksOf begin() const { return *this; }
  static BlocksOf end() { return BlocksOf(0); }
  uint32_t operator*() const { return static_cast<uint32_t>(std::countr_zero(left_)); }
  void operator++() { left_ &= left_ - 1; }
  bool operator==(const BlocksOf&) const = default;

 private:
  BlockMask left_;
};

// Sorted by strip, and in it the newest layer first, as a read looks for a block.
struct PatchKey {
  uint64_t strip = 0;  // the serial number of its chunk * kStripsPerChunk + its number in that
  uint32_t layer = UINT32_MAX;

  static constexpr PatchKey First(uint64_t strip) { return {strip, UINT32_MAX}; }
  static constexpr PatchKey Last(uint64_t strip) { return {strip, 0}; }
  constexpr PatchKey Next() const {
    return layer > 0 ? PatchKey{strip, layer - 1} : First(strip + 1);
  }
  constexpr uint32_t strip_of_chunk() const { return strip % kStripsPerChunk; }
  constexpr bool operator==(const PatchKey&) const = default;
  constexpr std::strong_ordering operator<=>(const PatchKey& other) const {
    return strip != other.strip ? strip <=> other.strip : other.layer <=> layer;
  }
};

enum class PatchForm : uint8_t {
  kOwn = 0,     // an IndexEntry for each block
  kJoined = 1,  // one version, one place behind the other: the first entry, then checksums
  kSame = 2,    // one IndexEntry for all: a hole, or a single block
};

constexpr uint32_t BodyBytesOf(PatchForm form, BlockMask mask) {
  constexpr uint32_t kEntry = sizeof(IndexEntry);
  constexpr uint32_t kChecksum = sizeof(uint32_t);
  if (mask == 0) return 0;
  if (form == PatchForm::kOwn) return CountOf(mask) * kEntry;
  return form == PatchForm::kSame ? kEntry : kEntry + (CountOf(mask) - 1) * kChecksum;
}

// A patch where it is kept.
struct PackedPatch {
  PatchKey key;
  BlockMask mask = 0;
  bool whole = false;  // older patches of the key count no more, also where `mask` has no block
  PatchForm form = PatchForm::kSame;
  const uint8_t* body = nullptr;

  // Of the block that has `rank` others before it in the mask.
  IndexEntry At(uint32_t rank) const {
    IndexEntry entry;
    std::memcpy(&entry, body + (form == PatchForm::kOwn ? rank * sizeof entry : 0), sizeof entry);
    if (form != PatchForm::kJoined || rank == 0) return entry;
    uint32_t crc = 0;
    std::memcpy(&crc, body + sizeof entry + (rank - 1) * sizeof crc, sizeof crc);
    return IndexEntry::Make(entry.version(), entry.location() + uint64_t{rank} * kUnitsPerBlock,
                            crc);
  }
};

// A patch to work with. Entries of blocks that are not in the mask mean nothing.
struct Patch {
  PatchKey key;
  BlockMask mask = 0;
  bool whole = false;
  IndexEntry entries[kStripBlocks];

  void Begin(PatchKey of) {
    key = of;
    mask = 0;
    whole = false;
  }
  bool Has(uint32_t block) const { return (mask & MaskOf(block)) != 0; }
  void Set(uint32_t block, IndexEntry entry) {
    mask |= MaskOf(block);
    entries[block] = entry;
  }
  // Lays an older patch of the key below this one. Only the entries of `wanted` are filled in.
  void Underlay(const PackedPatch& older, BlockMask wanted);
  PatchForm ShortestForm() const;
  // `body` has BodyBytesOf(form, mask).
  void Pack(PatchForm form, uint8_t* body) const;
};

}  // namespace storpool::chunkstore
