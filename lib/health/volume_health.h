// How a volume or snapshot is: as the worst of the chain tables that it reads. A small one does
// not count the chains that block I/O if it lies on none of them. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "lib/health/chain_health.h"

namespace storpool::health {

struct VolumeHealth {
  TableHealth all;  // of its tables together
  TableHealth worst;
  bool writes_wait = false;  // for more copies, in a chain that it lies on
  uint32_t worst_table = 0;  // its own, unless another is worse
};

// For one answer: many volumes share a table, which is looked at once.
class VolumeHealths {
 public:
  VolumeHealths(const metadata::State& state, const metadata::LiveView& live, Instant now)
      : state_(state), live_(live), now_(now) {}

  VolumeHealth Of(const Volume& volume);

 private:
  // For volumes that need so many copies.
  struct OfTable {
    std::set<uint32_t> blocking;  // chains that are down, or have fewer
    TableHealth all, others;
  };
  const OfTable& Examine(uint32_t table, uint32_t min_copies);
  uint32_t UnheardChains(uint32_t table) const;

  const metadata::State& state_;
  const metadata::LiveView& live_;
  const Instant now_;
  std::map<std::pair<uint32_t, uint32_t>, OfTable> tables_;
};

}  // namespace storpool::health
