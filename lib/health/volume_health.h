// How a volume or snapshot is: as the worst of the chain tables that it reads. Pure.
#pragma once

#include <cstdint>
#include <map>

#include "lib/health/chain_health.h"

namespace storpool::health {

struct VolumeHealth {
  TableHealth all;  // of its tables together
  TableHealth worst;
  uint32_t worst_table = 0;  // its own, unless another is worse
};

// For one answer: many volumes share a table, which is looked at once.
class VolumeHealths {
 public:
  VolumeHealths(const metadata::State& state, const metadata::LiveView& live, Instant now)
      : state_(state), live_(live), now_(now) {}

  VolumeHealth Of(const Volume& volume);

 private:
  uint32_t UnheardChains(uint32_t table) const;

  const metadata::State& state_;
  const metadata::LiveView& live_;
  const Instant now_;
  std::map<uint32_t, TableHealth> tables_;
};

}  // namespace storpool::health
