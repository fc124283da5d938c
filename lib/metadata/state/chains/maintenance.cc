#include "lib/metadata/state/chains/maintenance.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {
namespace {

// Of the chains of one table in which the node serves.
struct Shortage {
  uint32_t changing = 0;
  uint32_t short_of_copies = 0;
  uint32_t with_one_copy = 0;
  std::set<uint32_t> syncing, absent;  // disks that those short of copies lack
  std::set<uint32_t> in_maintenance;   // likewise, nodes
  bool lacks_a_way = false;            // one of them would not have enough after its resyncs either
};

bool IsOnNode(const Records& r, const ChainMember& member, uint32_t node) {
  const DiskRecord* disk = r.disks.Find(member.disk());
  return member.role() == CHAIN_ROLE_SERVING && disk != nullptr && disk->disk().node() == node;
}

void AddShortage(const Records& r, const NamedConfig& config, uint32_t node, uint32_t needed,
                 Shortage& sum) {
  const auto is_here = [&](const ChainMember& m) { return IsOnNode(r, m, node); };
  if (!config.named().opened()) {
    sum.changing += std::ranges::any_of(config.named().members(), is_here) ||
                    std::ranges::any_of(config.last_opened().members(), is_here);
    return;
  }
  if (std::ranges::none_of(config.named().members(), is_here)) return;
  uint32_t left = 0;
  Shortage one;
  for (const ChainMember& member : config.named().members()) {
    const DiskRecord* disk = r.disks.Find(member.disk());
    if (disk == nullptr || disk->disk().node() == node) continue;
    if (MaintenanceOf(r, disk->disk().node()) != nullptr) {
      one.in_maintenance.insert(disk->disk().node());
    } else if (disk->disk().state() != Disk::UP) {
      one.absent.insert(member.disk());
    } else if (member.role() == CHAIN_ROLE_SERVING) {
      ++left;
    } else {
      one.syncing.insert(member.disk());
    }
  }
  sum.with_one_copy += left == 1;
  if (left >= needed) return;
  ++sum.short_of_copies;
  sum.lacks_a_way = sum.lacks_a_way || left + one.syncing.size() < needed;
  sum.syncing.merge(one.syncing);
  sum.absent.merge(one.absent);
  sum.in_maintenance.merge(one.in_maintenance);
}

std::string WayOutOf(const Shortage& shortage, uint32_t needed, uint32_t replication) {
  if (needed >= replication) {
    return absl::StrCat("they have only ", replication,
                        "; raise the replication, or move them off the node: 'disk ID softEject'");
  }
  std::vector<std::string> ways;
  if (!shortage.syncing.empty()) {
    ways.push_back(
        absl::StrCat("wait until disks ", absl::StrJoin(shortage.syncing, ", "), " have synced"));
  }
  if (!shortage.absent.empty()) {
    ways.push_back(absl::StrCat("bring back disks ", absl::StrJoin(shortage.absent, ", ")));
  }
  if (!shortage.in_maintenance.empty()) {
    ways.push_back(absl::StrCat("complete the maintenance of node ",
                                absl::StrJoin(shortage.in_maintenance, ", ")));
  }
  return ways.empty() ? "they lack a mirror; see 'explain'" : absl::StrJoin(ways, ", or ");
}

void CheckTable(const Records& r, const Table& table, uint32_t node, uint32_t needed,
                StopCheck& check) {
  Shortage shortage;
  for (const uint32_t chain : ChainsOfTable(r, table.id())) {
    AddShortage(r, r.chains.Find(chain)->config(), node, needed, shortage);
  }
  const std::string which = " chains of " + NameOfTable(r, table);
  if (shortage.changing > 0) {
    check.obstacles.push_back(
        absl::StrCat(shortage.changing, which, " are changing members: wait until they are open"));
  }
  if (shortage.short_of_copies > 0) {
    check.obstacles.push_back(
        absl::StrCat(shortage.short_of_copies, which, " would have ",
                     needed == 1 ? "no copy" : absl::StrCat("fewer than ", needed, " copies"), ": ",
                     WayOutOf(shortage, needed, table.replication())));
    check.passes_by_itself = check.passes_by_itself && !shortage.lacks_a_way;
  } else if (shortage.with_one_copy > 0) {
    check.notes.push_back(
        absl::StrCat(shortage.with_one_copy, which, " will have only one copy meanwhile"));
  }
}

}  // namespace

StopCheck CheckNodeStop(const Records& r, uint32_t node, const MaintenanceMargins& margins) {
  StopCheck check;
  std::map<uint32_t, uint32_t> for_writes = MinCopiesOfTables(r);
  for (const auto& [id, table] : r.tables.all()) {
    if (!r.lines_on.contains(table.id())) continue;
    const uint32_t may_lack =
        margins.has_copies_lacking_max() ? margins.copies_lacking_max() : UINT32_MAX;
    const uint32_t needed =
        std::max({1u, for_writes[table.id()], margins.copies_min(),
                  table.replication() - std::min(may_lack, table.replication())});
    CheckTable(r, table, node, needed, check);
  }
  const uint32_t others = r.cluster.maintenance_size() - (MaintenanceOf(r, node) != nullptr);
  if (margins.has_nodes_max() && others >= margins.nodes_max()) {
    check.obstacles.push_back(absl::StrCat("at most ", margins.nodes_max(),
                                           " nodes may be in maintenance: see 'maintenance list'"));
    check.passes_by_itself = false;
  }
  if (r.cluster.restoring()) {
    check.obstacles.emplace_back(
        "metadata was restored and cannot change chains yet: see 'explain'");
    check.passes_by_itself = false;
  }
  return check;
}

const Maintenance* MaintenanceOf(const Records& r, uint32_t node) {
  const auto found = std::ranges::find(r.cluster.maintenance(), node, &Maintenance::node);
  return found == r.cluster.maintenance().end() ? nullptr : &*found;
}

uint32_t MinCopiesOf(const Records& r, const Volume& volume) {
  const Template* t = r.templates.Find(volume.template_id());
  if (t == nullptr || t->min_copies() == 0 || volume.snapshot()) return 0;
  return std::min(t->min_copies(),
                  r.tables.Find(r.lines.Find(volume.lineage())->table())->replication());
}

std::map<uint32_t, uint32_t> MinCopiesOfTables(const Records& r) {
  std::map<uint32_t, uint32_t> tables;
  for (const auto& [id, volume] : r.volumes.all()) {
    const uint32_t copies = volume.deleted() ? 0 : MinCopiesOf(r, volume);
    if (copies == 0) continue;
    uint32_t& most = tables[r.lines.Find(volume.lineage())->table()];
    most = std::max(most, copies);
  }
  return tables;
}

absl::Status CheckNodeIsKnown(const Records& r, uint32_t node) {
  if (r.nodes.contains(node)) return absl::OkStatus();
  return ObjectDoesNotExist({kinds::kNode, node},
                            absl::StrCat("there is no node ", node, "; service list shows all"));
}

}  // namespace storpool::metadata
