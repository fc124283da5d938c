#include "lib/health/disk_health.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/control/released_texts.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/placement/policy.h"

namespace storpool::health {
namespace {

bool ServedLast(uint32_t disk, const metadata::ChainRecord& chain) {
  return std::ranges::any_of(metadata::LastOpened(chain).members(), [disk](const ChainMember& one) {
    return one.disk() == disk && one.role() == CHAIN_ROLE_SERVING;
  });
}

bool HasOtherCurrentCopyUp(uint32_t disk, const metadata::ChainRecord& chain,
                           const metadata::State& state, const std::set<uint32_t>& also_up) {
  return std::ranges::any_of(metadata::LastOpened(chain).members(), [&](const ChainMember& one) {
    const metadata::DiskRecord* record = state.FindDisk(one.disk());
    return one.disk() != disk && one.role() == CHAIN_ROLE_SERVING &&
           (also_up.contains(one.disk()) ||
            (record != nullptr && record->disk().state() == Disk::UP));
  });
}

}  // namespace
namespace {

// False: it is nobody's any more.
bool Name(LostBlock& block, const metadata::State& state) {
  const Volume* volume = OwnerOf(block, state);
  if (volume == nullptr) return false;
  block.set_volume(metadata::NameOf(*volume));
  block.set_snapshot(volume->snapshot());
  return true;
}

}  // namespace

DiskReason ReasonOf(const metadata::DiskRecord& record, const metadata::State& state,
                    const metadata::LiveView& live) {
  const Disk& disk = record.disk();
  if (const auto percent = live.opened_percent(disk)) {
    return {absl::StrCat("opening, ", *percent, " %")};
  }
  if (const std::string* why = live.locked(disk)) {
    DiskReason locked = {*why};
    locked.cause.set_reason(reasons::kDiskLocked);
    return locked;
  }
  if (const UnopenedDisk* why = live.unopened(disk); why && !record.ejected_by_operator())
    return {why->reason(), control::CauseOf(*why)};
  const Node* node = state.FindNode(disk.node());
  // It went down with its node, which is back.
  if (disk.state() == Disk::DOWN && node != nullptr && node->up()) {
    return {absl::StrCat("node ", disk.node(), " is running without it; see the node's log")};
  }
  return {disk.state_reason(), control::CauseOf(disk)};
}

const Volume* OwnerOf(const LostBlock& block, const metadata::State& state) {
  const Line* line = state.FindLine(block.lineage());
  if (line == nullptr || line->dropped()) return nullptr;
  const metadata::LayerRecord* layer = state.FindLayer(block.lineage(), block.layer());
  const bool of_snapshot = layer != nullptr && layer->snapshot() != 0;
  return state.FindVolume(of_snapshot ? layer->snapshot() : line->volume());
}

DiskScrub WithNames(const DiskScrub& scrub, const metadata::State& state) {
  DiskScrub named = scrub;
  named.clear_lost();
  named.clear_differences();
  for (LostBlock block : scrub.lost()) {
    if (Name(block, state)) *named.add_lost() = block;
  }
  for (MirrorDifference difference : scrub.differences()) {
    if (Name(*difference.mutable_first(), state)) *named.add_differences() = difference;
  }
  return named;
}

std::vector<std::string> GroupsOf(uint32_t disk, const metadata::State& state) {
  std::vector<std::string> names;
  for (const auto& [id, group] : state.groups()) {
    if (std::ranges::find(group.disks(), disk) != group.disks().end())
      names.push_back(group.name());
  }
  return names;
}

bool TakesBlankDrives(uint32_t node, const metadata::State& state) {
  const Node* record = state.FindNode(node);
  if (record == nullptr) return false;
  const Host* host = metadata::FindHost(state.records(), record->host());
  return record->runner().kind() == Runner::LIBRARY ||
         (host != nullptr && host->has_enrollment() && host->enrollment().id() == node);
}

std::string FaultSetOfDisk(uint32_t disk, const metadata::State& state,
                           const metadata::Sites& sites) {
  const metadata::DiskRecord* record = state.FindDisk(disk);
  const Node* node = record == nullptr ? nullptr : state.FindNode(record->disk().node());
  if (node == nullptr) return absl::StrCat("disk ", disk);
  return placement::DomainOf({.id = {},
                              .node = NodeId(static_cast<uint16_t>(node->id())),
                              .fault_set = node->fault_set(),
                              .site = sites.OfNode(node->id())});
}

uint32_t ChainsOnlyOn(uint32_t disk, const metadata::State& state) {
  return static_cast<uint32_t>(std::ranges::count_if(state.chains(), [&](const auto& entry) {
    return ServedLast(disk, entry.second) && !HasOtherCurrentCopyUp(disk, entry.second, state, {});
  }));
}

bool MayBeNeeded(uint32_t disk, const metadata::State& state,
                 const std::set<uint32_t>& about_to_return) {
  return std::ranges::any_of(state.chains(), [&](const auto& entry) {
    const metadata::ChainRecord& chain = entry.second;
    // A rebuild that could not begin has taken it out of the desired row, but it has its copy.
    const auto& members = metadata::LastOpened(chain).members();
    return (std::ranges::contains(members, disk, &ChainMember::disk) ||
            std::ranges::contains(chain.desired(), disk)) &&
           !HasOtherCurrentCopyUp(disk, chain, state, about_to_return);
  });
}

}  // namespace storpool::health
