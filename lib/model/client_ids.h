// Client ids. Those up to kClientIdMax are configured by the operator; metadata leases the ones
// above to processes, from feature level 4 on.
#pragma once

#include <cstdint>

#include "lib/base/limits.h"

namespace storpool::model {

inline constexpr uint16_t kLeasedClientIdMin = kClientIdMax + 1;
inline constexpr uint16_t kLeasedClientIdMax = 16383;

constexpr bool IsClientId(uint64_t id) { return id >= 1 && id <= kLeasedClientIdMax; }
constexpr bool IsLeasedClientId(uint64_t id) { return id >= kLeasedClientIdMin && IsClientId(id); }

}  // namespace storpool::model
