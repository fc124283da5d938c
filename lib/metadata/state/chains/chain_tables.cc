#include "lib/metadata/state/chains/chain_tables.h"

#include <algorithm>
#include <bit>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chain_names.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/disks.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/placement/align.h"
#include "lib/placement/even.h"
#include "lib/placement/fill.h"

namespace storpool::metadata {
namespace {

// Tables are 16 bits of a chain's id, and never used twice.
constexpr uint32_t kTableIdMax = UINT16_MAX;

absl::StatusOr<std::vector<placement::Row>> RowsFor(const Records& r, const Table& policy) {
  if (policy.replication() < 1 || policy.replication() > kReplicationMax) {
    return InvalidParam(absl::StrCat("replication ", policy.replication(), " is not within 1 and ",
                                     kReplicationMax));
  }
  auto groups = PolicyOf(r, policy);
  if (!groups.ok()) return groups.status();
  // With enough hosts, groups on too few of them are a mistake.
  if (r.nodes.all().size() >= policy.replication()) {
    groups->apart = std::min(groups->apart, placement::Level::kNode);
  }
  const uint32_t chains = r.table_chains;
  if (chains != 0 && (!std::has_single_bit(chains) || chains > kChainsPerTableMax)) {
    return InvalidParam(absl::StrCat("a table cannot have ", chains,
                                     " chains: the number must be a power of two up to ",
                                     kChainsPerTableMax));
  }
  const std::vector<placement::Disk> disks = PlaceableDisks(r);
  auto rows = chains == 0
                  ? placement::FillTable(disks, *groups, kChainsPerTableFirst, PlacedLoad(r))
                  : placement::FillEvenly(disks, *groups, chains, PlacedLoad(r));
  if (!rows.ok()) return InsufficientResources(std::string(rows.status().message()));
  std::map<DiskId, placement::DiskReactor> reactors;
  for (const placement::Disk& disk : disks) {
    reactors[disk.id] = {disk.node, r.disks.Find(disk.id.value())->disk().reactor()};
  }
  placement::AlignReactors(reactors, *rows);
  return rows;
}

}  // namespace

absl::Status CheckPolicy(const Records& r, const Table& policy) {
  return RowsFor(r, policy).status();
}

absl::StatusOr<uint32_t> MakeTable(Records& r, const Table& policy, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  if (cluster.next_table() > kTableIdMax) {
    return InsufficientResources("all ids of chain tables are used");
  }
  const auto rows = RowsFor(r, policy);
  if (!rows.ok()) return rows.status();
  Table table = policy;
  table.set_id(cluster.next_table());
  table.clear_first_chains();
  table.clear_accepted_risk();
  table.set_chains(static_cast<uint32_t>(rows->size()));
  cluster.set_next_table(cluster.next_table() + 1);
  PutCluster(r, cluster);
  r.tables.Put(table.id(), table);
  for (uint32_t i = 0; i < table.chains(); ++i) {
    ChainRecord chain;
    chain.mutable_config()->mutable_named()->set_chain(table.id() << 16 | i);
    std::vector<ChainMember> members;
    for (DiskId disk : (*rows)[i]) {
      chain.add_desired(disk.value());
      ChainMember& m = members.emplace_back();
      m.set_disk(disk.value());
      m.set_role(CHAIN_ROLE_SERVING);
    }
    NameMembers(r, std::move(chain), std::move(members), out);
  }
  return table.id();
}

uint32_t FindTableFor(const Records& r, const Table& policy) {
  for (const auto& [id, table] : r.tables.all()) {
    if (table.template_id() == policy.template_id() && SamePolicy(table, policy)) {
      return static_cast<uint32_t>(id);
    }
  }
  return 0;
}

absl::StatusOr<uint32_t> FindOrMakeTable(Records& r, const Table& policy, Outcome& out) {
  const uint32_t found = FindTableFor(r, policy);
  return found != 0 ? found : MakeTable(r, policy, out);
}

void EraseTableIfUnused(Records& r, uint32_t table, Outcome& out) {
  const auto names_it = [&](const auto& entry) { return entry.second.table() == table; };
  if (std::ranges::any_of(r.templates.all(), names_it)) return;
  if (r.lines_on.contains(table)) return;
  const auto& found = r.lost_lines.all();
  if (ClusterLevel(r) >= model::kRecoveryLevel &&
      (r.cluster.restoring() || std::ranges::any_of(found, names_it))) {
    return;
  }
  // Its members are to drop what they have: without that each would run the chain for ever.
  for (uint32_t disk : DisksOfTable(r, table)) out.events.disks_with_drops.insert(disk);
  for (uint32_t raw : ChainsOfTable(r, table)) {
    const NamedConfig& config = r.chains.Find(raw)->config();
    for (const ChainConfig* members : {&config.named(), &config.last_opened()}) {
      for (const ChainMember& m : members->members()) {
        if (r.disks.contains(m.disk())) PutFormer(r, m.disk(), raw);
      }
    }
    r.chains.Erase(raw);
    out.events.chains.insert(raw);
  }
  std::vector<uint64_t> lost;  // below level 4; nodes keep the chains that hold these
  for (const auto& [lineage, line] : r.lost_lines.all()) {
    if (line.table() == table) lost.push_back(lineage);
  }
  for (uint64_t lineage : lost) r.lost_lines.Erase(lineage);
  std::vector<uint64_t> fences;  // client fences that have outlived their attachments
  for (const auto& [id, fence] : r.fences.all()) {
    if (fence.table() == table) fences.push_back(id);
  }
  for (uint64_t id : fences) r.fences.Erase(id);
  r.tables.Erase(table);
  TouchTable(r, table, out);
}

}  // namespace storpool::metadata
