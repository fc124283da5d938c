#include "lib/chunkstore/format/patch.h"

namespace storpool::chunkstore {

void Patch::Underlay(const PackedPatch& older, BlockMask wanted) {
  if (whole) return;
  const BlockMask shown = older.mask & ~mask & wanted;
  if (shown == older.mask) {
    uint32_t rank = 0;
    for (const uint32_t block : BlocksOf(shown)) entries[block] = older.At(rank++);
  } else {
    for (const uint32_t block : BlocksOf(shown)) {
      entries[block] = older.At(CountOf(older.mask & MaskBelow(block)));
    }
  }
  mask |= older.mask;
  whole = older.whole || mask == kAllBlocks;
}

PatchForm Patch::ShortestForm() const {
  if (mask == 0) return PatchForm::kSame;
  const IndexEntry& first = entries[*BlocksOf(mask)];
  bool same = true;
  bool joined = !first.is_hole();
  uint64_t location = first.location();
  for (const uint32_t block : BlocksOf(mask)) {
    const IndexEntry& entry = entries[block];
    same = same && entry == first;
    joined = joined && entry.version() == first.version() && entry.location() == location;
    if (!same && !joined) return PatchForm::kOwn;
    location += kUnitsPerBlock;
  }
  return same ? PatchForm::kSame : PatchForm::kJoined;
}

void Patch::Pack(PatchForm form, uint8_t* body) const {
  bool first = true;
  for (const uint32_t block : BlocksOf(mask)) {
    if (first || form == PatchForm::kOwn) {
      std::memcpy(body, &entries[block], sizeof(IndexEntry));
      body += sizeof(IndexEntry);
    } else if (form == PatchForm::kJoined) {
      const uint32_t crc = entries[block].crc();
      std::memcpy(body, &crc, sizeof crc);
      body += sizeof crc;
    } else {
      return;
    }
    first = false;
  }
}

}  // namespace storpool::chunkstore
