// What one session of a restricted host may ask of one lineage
// (docs/internals/restricted-hosts.md). Metadata seals it, and nodes check the seal.
#pragma once

#include <compare>
#include <cstdint>
#include <utility>

#include "lib/base/types.h"

namespace storpool::model {

// What a request names, and so finds its grant by.
struct GrantKey {
  Session session;
  LineageId lineage;
  LayerId layer;  // that is read; LayerId(): the newest

  auto operator<=>(const GrantKey&) const = default;
  template <class H>
  friend H AbslHashValue(H hash, const GrantKey& key) {
    return H::combine(std::move(hash), key.session, key.lineage.value(), key.layer.value());
  }
};

struct Grant {
  GrantKey key;
  bool writes = false;
  TableId table;              // of the lineage
  uint32_t first_chains = 0;  // of that table, before any split

  auto operator<=>(const Grant&) const = default;
};

}  // namespace storpool::model
