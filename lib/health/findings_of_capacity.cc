// Findings about the space of the cluster as a whole: growth, unused disks, space for a rebuild,
// and small sites.

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/health/capacity.h"
#include "lib/health/disk_health.h"
#include "lib/health/findings.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/placing.h"

namespace storpool::health {
namespace {

// Time to buy disks. Growth over less than a day may be one night's copy.
constexpr uint64_t kDaySeconds = 86400;
constexpr uint64_t kFullSoonSeconds = 14 * kDaySeconds;

void RemedyBySpace(FindingDraft draft) {
  draft.Remedy("add disks, or delete unneeded data; these commands show what uses the space",
               {"storpoolctl volume usedSpace", "storpoolctl snapshot space"});
}

// Of the nodes that have a disk of the group up, and are `wanted`. 0 if there is none.
uint32_t SmallestNode(const metadata::State& state, const PlacementGroup& group,
                      absl::FunctionRef<bool(uint32_t node)> wanted) {
  std::map<uint32_t, uint64_t> bytes;
  for (const uint32_t id : group.disks()) {
    const metadata::DiskRecord* record = state.FindDisk(id);
    if (record == nullptr) continue;
    const Disk& disk = record->disk();
    if (disk.state() == Disk::UP && disk.soft_eject() == Disk::SOFT_EJECT_OFF &&
        wanted(disk.node()))
      bytes[disk.node()] += disk.size_bytes();
  }
  const auto least =
      std::ranges::min_element(bytes, {}, [](const auto& one) { return one.second; });
  return least == bytes.end() ? 0 : least->first;
}

void SumCapacity(const metadata::Leader& leader, Capacity& capacity) {
  const metadata::State& state = leader.state();
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* space = SpaceOfDisk(record.disk().id(), state, leader.live());
    if (space == nullptr) continue;
    capacity.set_usable_bytes(capacity.usable_bytes() + space->usable_bytes());
    capacity.set_stored_bytes(capacity.stored_bytes() + space->stored_bytes());
    capacity.set_free_bytes(capacity.free_bytes() + space->free_bytes());
  }
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.snapshot() || volume.deleted()) continue;
    const uint64_t bytes =
        volume.size_bytes() *
        state.FindTable(state.FindLine(volume.lineage())->table())->replication();
    capacity.set_provisioned_bytes(std::min(capacity.provisioned_bytes(), UINT64_MAX - bytes) +
                                   bytes);
  }
}

// Raw bytes until the first disk is full, if new data is spread like the stored data.
double GrowthUntilFull(const metadata::PlannedRooms& rooms) {
  double stored = 0, least = 0;
  for (const auto& [disk, room] : rooms) {
    stored += static_cast<double>(room.stored_bytes());
    least += static_cast<double>(room.free_bytes());
  }
  for (const auto& [disk, room] : rooms) {
    if (room.stored_bytes() == 0) continue;
    const double share = static_cast<double>(room.stored_bytes()) / stored;
    least = std::min(least, static_cast<double>(room.free_bytes()) / share);
  }
  return least;
}

void AddGrowth(const metadata::Growth& growth, const metadata::PlannedRooms& rooms,
               Capacity& capacity, Findings& findings) {
  capacity.set_growth_bytes_per_day(growth.bytes_per_day());
  capacity.set_growth_over_seconds(static_cast<uint64_t>(growth.span().millis() / 1000));
  if (growth.bytes_per_day() <= 0) return;
  const double days = GrowthUntilFull(rooms) / static_cast<double>(growth.bytes_per_day());
  capacity.set_full_in_seconds(static_cast<uint64_t>(std::min(days, 1e6) * kDaySeconds));
  if (capacity.growth_over_seconds() < kDaySeconds ||
      capacity.full_in_seconds() >= kFullSoonSeconds)
    return;
  RemedyBySpace(findings
                    .Add(Finding::WARNING, "cluster-filling", "cluster",
                         absl::StrCat("at the current growth rate the first disk will be full in ",
                                      FormatSeconds(capacity.full_in_seconds()), ": add disks"))
                    .Because(absl::StrCat("stored data grows by ",
                                          FormatSize(static_cast<uint64_t>(growth.bytes_per_day())),
                                          " per day"))
                    .Until("there is enough free space for two weeks"));
}

void AddUnusedDisks(const metadata::State& state, Findings& findings) {
  for (const auto& [id, record] : state.disks()) {
    const Disk& disk = record.disk();
    if (disk.state() != Disk::UP || disk.soft_eject() != Disk::SOFT_EJECT_OFF) continue;
    if (!GroupsOf(disk.id(), state).empty()) continue;
    const std::string subject = Subject("disk", id);
    findings.Add(Finding::NOTE, "disk-unused", subject, subject + " is in no placement group")
        .Because("only the disks of placement groups receive data, also in a rebuild")
        .Until("it is added to a group, or removed")
        .Remedy("add it to a placement group",
                {{"storpoolctl placementGroup GROUP addDisk $0", id}});
  }
}

// Of the tables with redundancy: the most copies of a chain that each group has to hold.
std::map<std::string, uint32_t> CopiesByGroup(const metadata::State& state) {
  std::map<std::string, uint32_t> most;
  for (const auto& [id, table] : state.tables()) {
    if (table.replication() < 2) continue;
    for (const auto& [group, count] : metadata::CopiesByGroupOf(table)) {
      most[group] = std::max(most[group], count);
    }
  }
  return most;
}

struct SpaceSum {
  uint32_t disks = 0;
  uint64_t stored_bytes = 0;
  uint64_t spare_bytes = 0;  // that a rebuild may use
};

// A node that no other could replace is no matter of space: its chains wait for its return.
void AddRebuildSpace(const metadata::Leader& leader, const PlacementGroup& group, uint32_t copies,
                     Findings& findings) {
  const metadata::State& state = leader.state();
  const metadata::Sites sites(state.records());
  SpaceSum all;
  std::map<std::string, SpaceSum> fault_sets;
  std::map<std::pair<uint32_t, std::string>, SpaceSum> nodes;  // with their fault sets
  for (const uint32_t disk : group.disks()) {
    const DiskRoom* space = SpaceOfDisk(disk, state, leader.live());
    if (space == nullptr) continue;
    const std::pair node(state.FindDisk(disk)->disk().node(), FaultSetOfDisk(disk, state, sites));
    for (SpaceSum* sum : {&all, &fault_sets[node.second], &nodes[node]}) {
      ++sum->disks;
      sum->stored_bytes += space->stored_bytes();
      sum->spare_bytes += metadata::SpaceForMoves(*space);
    }
  }
  if (nodes.size() <= copies) return;
  for (const auto& [node, own] : nodes) {
    // If every fault set has a copy already, the new one must stay in the node's fault set.
    const SpaceSum& pool = fault_sets.size() == copies ? fault_sets[node.second] : all;
    const uint64_t spare_bytes = pool.spare_bytes - own.spare_bytes;
    if (pool.disks == own.disks || own.stored_bytes <= spare_bytes) continue;
    const std::string subject = "placement group " + group.name();
    FindingDraft draft =
        findings
            .Add(Finding::WARNING, "rebuild-space", subject,
                 absl::StrCat(subject, " has too little free space to rebuild node ", node.first,
                              " if it is lost"))
            .Because(absl::StrCat("the node stores ", FormatSize(own.stored_bytes),
                                  ", and the disks that could take over have ",
                                  FormatSize(spare_bytes), " to spare"))
            .Until("the data of any one node fits on the others");
    const uint32_t other = SmallestNode(state, group, [&, &node = node](uint32_t id) {
      return id != node.first && (&pool == &all || nodes.contains({id, node.second}));
    });
    if (other != 0) draft.RemedyByDisk(state, other, {group.name()});
    return RemedyBySpace(draft);
  }
}

// With no more sites than copies, each site holds a copy of everything.
void AddSmallSites(const metadata::State& state, const metadata::PlannedRooms& rooms,
                   const PlacementGroup& group, uint32_t copies, Findings& findings) {
  const metadata::Sites sites(state.records());
  std::map<std::string, uint64_t> usable;
  uint64_t all_usable = 0, all_stored = 0;
  for (const uint32_t disk : group.disks()) {
    const metadata::DiskRecord* record = state.FindDisk(disk);
    if (record == nullptr) continue;
    usable[sites.OfNode(record->disk().node())] += record->disk().size_bytes();
    all_usable += record->disk().size_bytes();
    if (rooms.contains(disk)) all_stored += rooms.at(disk).stored_bytes();
  }
  if (usable.size() < 2 || usable.size() > copies) return;
  for (const auto& [site, bytes] : usable) {
    const uint64_t elsewhere = (all_usable - bytes) / (copies - 1), stored = all_stored / copies;
    const bool is_short = stored > bytes / 100 * metadata::kDiskFillingPercent;
    if (bytes >= elsewhere || (bytes * 2 > elsewhere && !is_short)) continue;
    FindingDraft draft =
        findings
            .Add(Finding::WARNING, "site-too-small", site,
                 absl::StrCat(site, " has too little space in placement group ", group.name(),
                              ": it limits volume data to ", FormatSize(bytes)))
            .Because(absl::StrCat("it needs a copy of everything; ", FormatSize(stored),
                                  " are stored, and the other disks could hold ",
                                  FormatSize(elsewhere)))
            .Until("it has space for its copies");
    const uint32_t node = SmallestNode(
        state, group, [&, &site = site](uint32_t id) { return sites.OfNode(id) == site; });
    node != 0 ? draft.RemedyByDisk(state, node, {group.name()})
              : draft.Remedy("bring its disks back, and add further ones");
  }
}

// Of the tables that spread one group over sites: the most copies, by group.
std::map<std::string, uint32_t> CopiesAcrossSites(const metadata::State& state) {
  std::map<std::string, uint32_t> most;
  if (metadata::Sites(state.records()).empty()) return most;
  for (const auto& [id, table] : state.tables()) {
    const auto groups = metadata::CopiesByGroupOf(table);
    const absl::StatusOr<placement::Policy> policy = metadata::PolicyOf(state, table);
    if (groups.size() != 1 || !policy.ok() || policy->sites < 2) continue;
    uint32_t& copies = most[groups.begin()->first];
    copies = std::max(copies, table.replication());
  }
  return most;
}

}  // namespace

Findings OfCapacity(const metadata::Leader& leader, StatusAnswer& answer) {
  Findings findings;
  SumCapacity(leader, *answer.mutable_capacity());
  const metadata::PlannedRooms rooms = metadata::RoomsAsPlanned(leader.state(), leader.live());
  AddGrowth(leader.live().growth(), rooms, *answer.mutable_capacity(), findings);
  for (const auto& [name, copies] : CopiesByGroup(leader.state())) {
    if (const PlacementGroup* group = leader.state().FindGroup(name))
      AddRebuildSpace(leader, *group, copies, findings);
  }
  for (const auto& [name, copies] : CopiesAcrossSites(leader.state())) {
    AddSmallSites(leader.state(), rooms, *leader.state().FindGroup(name), copies, findings);
  }
  AddUnusedDisks(leader.state(), findings);
  return findings;
}

}  // namespace storpool::health
