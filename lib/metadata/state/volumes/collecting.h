// When a layer or a lineage goes (design 4.8, 9.4).
//
// Invariants: a layer goes when no snapshot, clone, session or operation needs it, and is
// remembered until every disk that may return has applied that.
#pragma once

#include <cstdint>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Why a layer may be needed no more.
enum class Why { kChildDeleted, kOther };

void Collect(Records& r, uint64_t lineage, uint32_t layer, Why why, Outcome& out);
// `into`: the layer that gets its entries; 0: they are freed.
void RemoveLayer(Records& r, uint64_t lineage, uint32_t layer, uint32_t into, Outcome& out);
void DropLine(Records& r, uint64_t lineage, Why why, Outcome& out);
void CutParent(Records& r, uint64_t lineage, Outcome& out);
// The nodes have this version of the line, and need no parent that it has replaced.
void ReleaseFormerParent(Records& r, uint64_t lineage, uint32_t version, Outcome& out);
void ForgetParent(Records& r, uint64_t lineage, Outcome& out);

}  // namespace storpool::metadata
