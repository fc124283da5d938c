// The names of chains (design 5.5a): configs that are decided and not opened yet.
#pragma once

#include <vector>

#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Writes the next name of the chain: the epoch, the stores, the raises.
void NameMembers(Records& r, ChainRecord record, std::vector<ChainMember> members, Outcome& out);
// The same members again.
void NameAgain(Records& r, ChainRecord record, Outcome& out);

}  // namespace storpool::metadata
