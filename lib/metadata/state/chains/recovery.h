// What metadata records so that a chain can continue from a surviving mirror (design 5.5e).
//
// Invariant: while IsUnwritten holds for a chain, no session that may write has existed on its
// table since the chain last opened. Every acknowledged write is then at or below that opening's T.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Epoch 0 without members if the chain was never opened.
const ChainConfig& LastOpened(const ChainRecord& record);

inline bool IsUnwritten(const ChainRecord& record) { return record.unwritten_since() != 0; }
std::set<uint32_t> TablesWithWriters(const Records& r);
// Called before any session may write the lineage.
void NoteWriter(Records& r, uint64_t lineage);
// Called before `name` replaces the record's config.
void NoteDepartures(const NameChain& name, int64_t now_seconds, ChainRecord& record);
// Called when the record's newest config has opened.
void NoteOpening(const Records& r, bool has_writers, ChainRecord& record);

// With `kept_store` 0 the disk is to drop its copy.
void SetKeptStore(Records& r, uint32_t disk, uint32_t chain, uint64_t kept_store, Outcome& out);
// Whether the disk's copy of the chain must not be dropped (5.5h).
bool IsKeptAside(const Records& r, uint32_t disk, uint32_t chain);

// Called when restore mode ends.
void NoteSkippedEpochs(Records& r);
// If such an epoch has opened, the chain lacks its writes (6.16).
inline bool IsSkippedEpoch(const ChainRecord& record, uint32_t epoch) {
  const uint32_t first = record.first_skipped_epoch();
  return first != 0 && first <= epoch && epoch <= record.epoch_floor();
}

// The part of a volume or snapshot that is read from one chain.
struct ChainShare {
  uint32_t chain = 0;
  uint64_t lineage = 0;  // its own, or that of a foreign parent
  uint64_t size_bytes = 0;
};
std::vector<ChainShare> SharesOn(const Records& r, const Volume& volume,
                                 const std::set<uint32_t>& chains);

// Chains that were restarted without a complete copy (5.5n), and whether the volume had data there.
std::set<uint32_t> ChainsWithLostRanges(const Records& r);
bool HasLostRanges(const Records& r, const Volume& volume, const std::set<uint32_t>& chains);

}  // namespace storpool::metadata
