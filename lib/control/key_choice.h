// Which cluster secrets a member uses and accepts, from those of its cluster file and the orders of
// metadata (docs/internals/security.md). Pure.
//
// Invariant: an older order, as after a restore of metadata, never takes a member back a phase.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/base/cluster_keys.h"
#include "storpool/v1/security.pb.h"

namespace storpool::control {

// What metadata has ordered so far. The numbers are those of secrets, and only rise.
struct SecurityNote {
  uint32_t used = 1;
  uint32_t oldest_accepted = 1;
  uint32_t wire = WIRE_ENCRYPTION_OFF;
  // As in DiskProtection.
  bool encrypts_disks = false;
  std::string recovery_key = {};
  bool operator==(const SecurityNote&) const = default;
};

SecurityNote WithOrder(SecurityNote note, const SecurityOrder& order);
// `secrets`: one or two, the oldest first.
ClusterKeys ChooseKeys(const std::vector<ClusterKey>& secrets, const SecurityNote& note);
// The same for a process that has had the keys `before`: it counts a retirement.
ClusterKeys ChooseKeys(const std::vector<ClusterKey>& secrets, const SecurityNote& note,
                       const ClusterKeys& before);

}  // namespace storpool::control
