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

// Of a layer that is a foreign parent: it would go if one clone did not need it.
bool IsOnlyForOneClone(const Records& r, uint64_t lineage, uint32_t layer);
void Collect(Records& r, uint64_t lineage, uint32_t layer, Why why, Outcome& out);
// `into`: the layer that gets its entries; 0: they are freed.
void RemoveLayer(Records& r, uint64_t lineage, uint32_t layer, uint32_t into, Outcome& out);
void DropLine(Records& r, uint64_t lineage, Why why, Outcome& out);
void CutParent(Records& r, uint64_t lineage, Outcome& out);
// Stores the line, which has a new version and another parent or none. The former one stays for
// now.
void ReplaceParent(Records& r, const Line& line, Outcome& out);
void ClearParent(Line& line);
// The nodes have this version of the line, and need no parent that it has replaced.
void ReleaseFormerParent(Records& r, uint64_t lineage, uint32_t version, Outcome& out);
void ForgetParent(Records& r, uint64_t lineage, Outcome& out);

}  // namespace storpool::metadata
