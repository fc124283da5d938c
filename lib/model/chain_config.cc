#include "lib/model/chain_config.h"

#include <algorithm>
#include <bit>

#include "absl/strings/str_cat.h"

namespace storpool::model {

bool TableSplit::IsValid() const {
  return std::has_single_bit(first_chains) && std::has_single_bit(chains) &&
         first_chains < chains && chains <= kChainsPerTableMax;
}

std::vector<ChainId> ChildrenOf(ChainId parent, uint32_t from, uint32_t to) {
  std::vector<ChainId> children;
  for (uint32_t index = parent.index(); index < to; index += from) {
    children.emplace_back(parent.table(), static_cast<uint16_t>(index));
  }
  return children;
}

void ChainConfig::Inherit(ChainId child, TableSplit to) {
  if (epoch == Epoch()) return;
  chain = child;
  split = to;
  inherited = true;
}

size_t ChainConfig::serving_count() const {
  size_t n = 0;
  while (n < members.size() && members[n].role == Role::kServing) ++n;
  return n;
}

const Member* ChainConfig::Find(DiskId disk) const {
  for (const Member& m : members) {
    if (m.disk == disk) return &m;
  }
  return nullptr;
}

bool ChainConfig::IsServing(DiskId disk) const {
  const Member* m = Find(disk);
  return m != nullptr && m->role == Role::kServing;
}

const Member* ChainConfig::Successor(DiskId disk) const {
  const size_t serving = serving_count();
  for (size_t i = 0; i + 1 < serving; ++i) {
    if (members[i].disk == disk) return &members[i + 1];
  }
  return nullptr;
}

absl::Status ChainConfig::Validate() const {
  const auto bad = [this](const char* what) {
    return absl::InvalidArgumentError(
        absl::StrCat("chain ", ToString(chain), " epoch ", epoch.value(), ": ", what));
  };
  const size_t serving = serving_count();
  if (serving == 0) return bad("has no serving member");
  if (serving > kReplicationMax) return bad("has more than 3 serving members");
  if (members.size() > kChainMembersMax) return bad("has too many members");
  if (epoch.value() == 0 || epoch.value() > kEpochMax) return bad("epoch is out of range");
  if ((inherited || split != TableSplit()) && (!split.IsValid() || chain.index() >= split.chains)) {
    return bad("does not fit the size of its table");
  }
  for (size_t i = 0; i < members.size(); ++i) {
    if (i >= serving && members[i].role == Role::kServing) {
      return bad("a serving member stands behind one that does not serve");
    }
    for (size_t j = i + 1; j < members.size(); ++j) {
      if (members[i].disk == members[j].disk) return bad("names a disk twice");
    }
  }
  return absl::OkStatus();
}

}  // namespace storpool::model
