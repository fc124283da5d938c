#include "lib/metadata/state/restore/histories.h"

#include <algorithm>
#include <set>
#include <utility>

#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::metadata {
namespace {

using control::Kinship;
using control::KinshipOf;

constexpr int kSidesMax = 8;
constexpr size_t kSideAddressBytesMax = 255;
constexpr uint64_t kLineJumpsMax = 16;

bool IsShowable(const std::string& address) {
  return address.size() <= kSideAddressBytesMax &&
         std::ranges::all_of(address, [](char c) { return c > ' ' && c <= '~'; });
}

bool MakeRoomFor(const MetadataHistory& own, const MetadataSide& side, Sides& sides) {
  const auto stops = [&own](const MetadataSide& one) {
    return KinshipOf(own, one.history()) == Kinship::kSuccessor;
  };
  const auto spare = std::ranges::find_if(sides, [&](const MetadataSide& one) {
    return !stops(one) && (one.settled() || stops(side));
  });
  if (spare == sides.end()) return false;
  sides.erase(spare);
  return true;
}

void BeginHistory(uint64_t id, ClusterRecord& cluster) {
  MetadataHistory next;
  next.set_id(id);
  control::Replace(next, cluster.history());
  *cluster.mutable_history() = std::move(next);
  cluster.clear_history_due();
}

// A node that is down counts too if no chain has gone on without it.
std::set<uint32_t> NodesOfThisSide(const Records& r) {
  std::set<uint32_t> serving, left_out, nodes;
  for (const auto& [chain, record] : r.chains.all()) {
    for (const ChainMember& member : LastOpened(record).members()) {
      const DiskRecord* disk = r.disks.Find(member.disk());
      if (disk == nullptr) continue;
      (member.role() == CHAIN_ROLE_SERVING ? serving : left_out).insert(disk->disk().node());
    }
  }
  for (const auto& [id, node] : r.nodes.all()) {
    if (node.up() || (serving.contains(node.id()) && !left_out.contains(node.id()))) {
      nodes.insert(node.id());
    }
  }
  return nodes;
}

// In the restore mode that has just begun. What the other side's nodes know would win there, so
// they are not awaited: they return later, with copies that are kept aside (6.16).
void Overtake(Records& r, uint64_t id, ClusterRecord& cluster) {
  MetadataSide before;
  *before.mutable_history() = cluster.history();
  BeginHistory(id, cluster);
  // Peers that have met this side earlier will still report it as another one.
  NoteSide(cluster.history(), before, *cluster.mutable_other_sides());
  cluster.set_restores_backup_only(true);  // The newest copy may be the other side's.
  uint64_t jumps = 0;
  for (const MetadataSide& side : cluster.other_sides()) {
    control::Replace(*cluster.mutable_history(), side.history());
    jumps = std::max(jumps, JumpsBefore(side.version()));
  }
  const std::set<uint32_t> own = NodesOfThisSide(r);
  if (own.empty() || own.size() == r.nodes.all().size()) return;
  cluster.clear_restore_waits_for();
  for (const uint32_t node : own) cluster.add_restore_waits_for(node);
  for (const auto& [lineage, known] : r.lines.all()) {
    Line line = known;
    for (uint64_t i = 0; i < std::min(jumps, kLineJumpsMax); ++i) Jump(line);
    r.lines.Put(lineage, std::move(line));
  }
}

}  // namespace

bool NoteSide(const MetadataHistory& own, const MetadataSide& side, Sides& sides) {
  const uint64_t id = side.history().id();
  if (id == own.id()) return false;
  auto known = std::ranges::find(sides, id, [](const auto& one) { return one.history().id(); });
  const bool is_new = known == sides.end();
  if (is_new) {
    if (sides.size() >= kSidesMax && !MakeRoomFor(own, side, sides)) return false;
    sides.Add()->mutable_history()->set_id(id);
    known = sides.end() - 1;
    known->set_met_seconds(side.met_seconds());
  }
  const std::string before = known->SerializeAsString();
  control::Replace(*known->mutable_history(), side.history());
  if (known->address().empty() && IsShowable(side.address())) known->set_address(side.address());
  if (is_new || JumpsBefore(side.version()) > JumpsBefore(known->version())) {
    known->set_version(side.version());
  }
  return is_new || known->SerializeAsString() != before;
}

const MetadataSide* FindSide(const MetadataHistory& own, const Sides& sides, Kinship kinship) {
  const auto found = std::ranges::find_if(sides, [&](const MetadataSide& side) {
    const bool is_open = !side.settled() || kinship != Kinship::kFormer;
    return is_open && KinshipOf(own, side.history()) == kinship;
  });
  return found == sides.end() ? nullptr : &*found;
}

bool MustOvertake(const MetadataHistory& own, uint64_t version, const Sides& sides) {
  return std::ranges::any_of(sides, [&](const MetadataSide& side) {
    return KinshipOf(own, side.history()) != Kinship::kFormer ||
           JumpsBefore(side.version()) >= JumpsBefore(version);
  });
}

std::set<uint64_t> VolumesFreedAt(const Records& r, const LayersHere& node) {
  std::set<uint64_t> volumes;
  for (const LayersHere::OfLineage& here : node.lineages()) {
    const Line* line = r.lines.Find(here.lineage());
    if (line == nullptr || line->dropped()) continue;
    const std::set<uint64_t> left(here.layers().begin(), here.layers().end());
    const auto& layers = r.layers.all();
    for (auto it = layers.lower_bound({here.lineage(), 0});
         it != layers.end() && it->first.first == here.lineage(); ++it) {
      const uint64_t layer = it->first.second;
      // A layer above the node's newest was made without it.
      if (left.contains(layer) || (!left.empty() && layer > *left.rbegin())) continue;
      volumes.insert(it->second.snapshot() != 0 ? it->second.snapshot() : line->volume());
    }
  }
  return volumes;
}

absl::Status Apply(Records& r, const UpdateHistory& c, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  if (c.has_begin() && cluster.history_due()) BeginHistory(c.begin(), cluster);
  if (c.has_replace()) control::Replace(*cluster.mutable_history(), c.replace());
  if (c.has_met()) NoteSide(cluster.history(), c.met(), *cluster.mutable_other_sides());
  if (c.has_keep()) {
    if (c.keep() != 0) {
      if (!cluster.restoring() && !r.nodes.all().empty()) {
        return absl::AbortedError("metadata has not entered restore mode; try again");
      }
      Overtake(r, c.keep(), cluster);
    }
    for (MetadataSide& side : *cluster.mutable_other_sides()) side.set_settled(true);
  }
  PutCluster(r, cluster);
  if (c.has_keep()) BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
