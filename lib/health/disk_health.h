// How a disk is, in the words that `status` and `disk list` use. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::health {

// Of a disk that is not up: why, as far as it is so now.
struct DiskReason {
  std::string text;
  ErrorCause cause = {};
};
DiskReason ReasonOf(const metadata::DiskRecord& record, const metadata::State& state,
                    const metadata::LiveView& live);

// The volume or snapshot; nullptr if that has been deleted.
const Volume* OwnerOf(const LostBlock& block, const metadata::State& state);
// Its lost blocks say whose they are; those of what has been deleted are left out.
DiskScrub WithNames(const DiskScrub& scrub, const metadata::State& state);

// The names of the placement groups that it is in.
std::vector<std::string> GroupsOf(uint32_t disk, const metadata::State& state);

// "fault set NAME", or "node ID" for a node that is in none.
std::string FaultSetOfDisk(uint32_t disk, const metadata::State& state,
                           const metadata::Sites& sites);

// Chains that no disk but this serves and is up: without it nobody has what they hold.
uint32_t ChainsOnlyOn(uint32_t disk, const metadata::State& state);
// Whether it has a copy, current or not, of a chain that has no current copy up. If the current
// ones are lost, an older one is the best that is left. Disks that are `about_to_return` count as
// up.
bool MayBeNeeded(uint32_t disk, const metadata::State& state,
                 const std::set<uint32_t>& about_to_return);

// Whether one command gives the node a blank drive: on an installed host, or in an appliance.
bool TakesBlankDrives(uint32_t node, const metadata::State& state);

}  // namespace storpool::health
