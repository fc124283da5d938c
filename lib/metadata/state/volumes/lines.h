// Questions about lineages: their lines of layers (design 4.7), and who has grown out of whom. Of
// layers, 0 says that there is none.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// With its layers: all, or, if the reader has version `known` and that is enough, only those that
// changed since (Line.since). The lineage must be there.
Line WholeLine(const Records& r, uint64_t lineage, uint32_t known = 0);
uint32_t NewestLayer(const Records& r, uint64_t lineage);
uint32_t OldestLayer(const Records& r, uint64_t lineage);
uint32_t NextNewer(const Records& r, uint64_t lineage, uint32_t layer);
uint32_t NextOlder(const Records& r, uint64_t lineage, uint32_t layer);
// Nodes have something to do for this line: layers were removed, snapshots are being made, or its
// parent was replaced.
bool HasWork(const Records& r, uint64_t lineage);
// It was made after a backup that was restored since: no word of metadata about it counts.
bool IsLost(const Records& r, uint64_t lineage);
// Whether these records prove its deletion: they have allocated the id, and erase a line only then.
bool IsDeleted(const Records& r, uint64_t lineage);
// What is left of a line after every disk has dropped it.
Line DeletedLine(uint64_t lineage);

// Lineages whose parent this layer is.
uint32_t Clones(const Records& r, uint64_t lineage, uint32_t layer);
// Of its foreign parents, nearest first.
std::vector<uint64_t> Ancestors(const Records& r, uint64_t lineage);
// Where reads of a layer may go: its lineage, then the foreign parents that no fill has replaced.
std::vector<uint64_t> LineagesRead(const Records& r, uint64_t lineage, uint32_t layer);
std::vector<uint64_t> LineagesRead(const Records& r, const Volume& volume);
// The tables of those, each once.
std::vector<uint32_t> TablesRead(const Records& r, const Volume& volume);
// Whether the volume holds what has grown out of this snapshot.
bool IsAncestor(const Records& r, const Volume& snapshot, const Volume& volume);

}  // namespace storpool::metadata
