// Chain configs: named, opened, left (design 5.5, 5.7), and what a disk has dropped.
#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chain_names.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/chains/splits.h"
#include "lib/metadata/state/cluster/disks.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// Whoever is no member yet is to arrive; also one whose arrival was planned before.
void Plan(const ChainDesired& d, ChainRecord& record) {
  const std::set<uint32_t> before(record.arriving().begin(), record.arriving().end());
  const ChainConfig& named = record.config().named();
  *record.mutable_desired() = d.desired();
  record.clear_arriving();
  for (uint32_t disk : d.desired()) {
    if (FindMember(named, disk) == nullptr || before.contains(disk)) record.add_arriving(disk);
  }
  record.set_urgent(d.urgent());
}

absl::Status CheckName(const Records& r, const ChainRecord& record, const NameChain& c) {
  const auto bad = [&](std::string_view why) {
    return absl::FailedPreconditionError(absl::StrCat("chain ", c.chain(), ": ", std::string(why)));
  };
  const ChainConfig& named = record.config().named();
  if (r.cluster.restoring()) return bad("the cluster is being restored");
  if (named.epoch() != c.based_on()) return bad("has been named since");
  if (c.members_size() > static_cast<int>(kChainMembersMax)) return bad("too many members");
  const bool ever_opened = named.opened() || record.config().has_last_opened();
  const ChainConfig& opened = named.opened() ? named : record.config().last_opened();
  std::set<uint32_t> seen;
  size_t serving = 0, formers = 0;
  for (const ChainMember& m : c.members()) {
    if (!seen.insert(m.disk()).second) return bad("a disk is named twice");
    const DiskRecord* disk = r.disks.Find(m.disk());
    const ChainMember* was = FindMember(opened, m.disk());
    if (FindMember(named, m.disk()) == nullptr && r.formers.contains({m.disk(), c.chain()})) {
      return bad("a former member has not dropped it yet (R8)");
    }
    if (m.role() != CHAIN_ROLE_SERVING) continue;
    if (++serving != seen.size()) return bad("serving members stand first");
    if (disk == nullptr || disk->disk().state() != Disk::UP) return bad("a serving disk is not up");
    const bool same = was != nullptr && was->store() == disk->disk().store();
    if (same && was->role() == CHAIN_ROLE_SERVING) ++formers;
    // Promoted from syncing, never from away (5.5a).
    if (ever_opened && (!same || was->role() == CHAIN_ROLE_AWAY)) return bad("never synced");
  }
  if (serving == 0 || serving > kReplicationMax) return bad("1 to 3 serving members");
  if (ever_opened && formers == 0) return bad("no serving member of the last opened config (5.5e)");
  return absl::OkStatus();
}

// Disks of the `before` config that the opened one does not have: they are to drop the chain.
void Leave(Records& r, const ChainConfig& before, const ChainConfig& opened, Outcome& out) {
  for (const ChainMember& m : before.members()) {
    if (FindMember(opened, m.disk()) != nullptr) continue;
    PutFormer(r, m.disk(), opened.chain());
    out.events.disks_with_drops.insert(m.disk());
  }
}

// They are told to drop it by an opened config only (5.7), and this is the first one.
void TellFormers(const Records& r, uint32_t chain, Outcome& out) {
  for (const auto& [key, former] : r.formers.all()) {
    if (former.chain() == chain) out.events.disks_with_drops.insert(former.disk());
  }
}

void Open(Records& r, const OpenChains::One& c, const std::set<uint32_t>& written_tables,
          Outcome& out) {
  const ChainRecord* known = r.chains.Find(c.chain());
  // Only if nothing newer was named (5.5d). A fence that began meanwhile has named it again, so no
  // epoch opens whose name lacks a raise bound before (S2).
  if (known == nullptr || known->config().named().epoch() != c.epoch() ||
      known->config().named().opened()) {
    return;
  }
  ChainRecord record = *known;
  ChainConfig& named = *record.mutable_config()->mutable_named();
  named.set_opened(true);
  named.set_opened_at(c.opened_at());
  // 0 means that none is recorded. For an empty chain, 1 is as good: it is below every write.
  const uint64_t lowest = ClusterLevel(r) >= model::kLateCopiesLevel ? 1 : 0;
  for (ChainMember& m : *named.mutable_members()) {
    if (m.role() != CHAIN_ROLE_AWAY || m.excluded_at() != 0) continue;
    m.set_excluded_at(std::max(c.opened_at(), lowest));
  }
  auto& arriving = *record.mutable_arriving();
  arriving.erase(std::remove_if(arriving.begin(), arriving.end(),
                                [&](uint32_t disk) {
                                  const ChainMember* m = FindMember(named, disk);
                                  return m != nullptr && m->role() == CHAIN_ROLE_SERVING;
                                }),
                 arriving.end());
  if (arriving.empty()) record.clear_urgent();
  if (record.config().has_last_opened()) {
    Leave(r, record.config().last_opened(), named, out);
  } else {
    TellFormers(r, c.chain(), out);
  }
  *record.mutable_config()->mutable_last_opened() = named;
  record.mutable_config()->clear_raises();
  record.clear_without();
  if (ClusterLevel(r) >= model::kRecoveryLevel) {
    NoteOpening(r, written_tables.contains(c.chain() >> 16), record);
  }
  record.set_changed(VersionNow(r));
  r.chains.Put(c.chain(), std::move(record));
  TouchTable(r, c.chain() >> 16, out);
  out.events.opened.insert(c.chain());
  out.result.set_changed(true);
}

}  // namespace

absl::Status Apply(Records& r, const ChangeMembers& c, Outcome& out) {
  for (uint32_t id : c.nodes_down()) {
    const Node* known = r.nodes.Find(id);
    if (known == nullptr || !known->up()) continue;
    Node node = *known;
    node.set_up(false);
    r.nodes.Put(id, node);
    Touch(r, "disks", out);
    std::vector<uint32_t> lost;
    for (const auto& [disk, record] : r.disks.all()) {
      if (record.disk().node() == id && record.disk().state() == Disk::UP) {
        lost.push_back(static_cast<uint32_t>(disk));
      }
    }
    for (uint32_t disk : lost) {
      DiskBecomes(r, disk, Disk::DOWN, absl::StrCat("node ", id, " does not answer"),
                  c.now_seconds(), out);
    }
    out.result.set_changed(true);
  }
  for (const auto& disk : c.disks_out()) {
    const DiskRecord* known = r.disks.Find(disk.disk());
    if (known == nullptr) continue;  // forgotten since this was decided
    DiskBecomes(r, disk.disk(), disk.state(), disk.reason(), c.now_seconds(), out,
                known->disk().incarnation(), disk.has_cause() ? &disk.cause() : nullptr);
  }
  for (const SplitTable& split : c.splits()) Apply(r, split, out);
  for (const ChainDesired& d : c.desired()) {
    const ChainRecord* known = r.chains.Find(d.chain());
    if (known == nullptr) continue;
    ChainRecord record = *known;
    Plan(d, record);
    r.chains.Put(d.chain(), record);
    out.events.chains.insert(d.chain());
    out.result.set_changed(true);
  }
  for (const NameChain& name : c.names()) {
    const ChainRecord* known = r.chains.Find(name.chain());
    if (known == nullptr || !CheckName(r, *known, name).ok()) continue;
    ChainRecord record = *known;
    std::set<uint32_t> without(record.without().begin(), record.without().end());
    without.insert(name.without().begin(), name.without().end());
    record.clear_without();
    for (uint32_t disk : without) record.add_without(disk);
    if (ClusterLevel(r) >= model::kRecoveryLevel) NoteDepartures(name, c.now_seconds(), record);
    NameMembers(r, std::move(record), {name.members().begin(), name.members().end()}, out);
    out.result.set_changed(true);
  }
  for (const uint32_t chain : c.fence_down_chains()) {
    const ChainRecord* known = r.chains.Find(chain);
    if (known != nullptr && known->config().named().opened()) NameAgain(r, *known, out);
  }
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const OpenChains& c, Outcome& out) {
  const std::set<uint32_t> written_tables = TablesWithWriters(r);
  for (const OpenChains::One& one : c.chains()) Open(r, one, written_tables, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const DropsDone& c, Outcome& out) {
  for (uint64_t lineage : c.lineages()) {
    const DropRecord* known = r.drops.Find(lineage);
    if (known == nullptr) continue;
    DropRecord drop = *known;
    auto& disks = *drop.mutable_disks();
    disks.erase(std::remove(disks.begin(), disks.end(), c.disk()), disks.end());
    if (!disks.empty()) {
      r.drops.Put(lineage, drop);
      continue;
    }
    r.drops.Erase(lineage);
    EraseLine(r, lineage, out);
  }
  for (uint32_t chain : c.former_chains()) {
    if (!IsKeptAside(r, c.disk(), chain)) r.formers.Erase({c.disk(), chain});
  }
  out.events.chains.insert(c.former_chains().begin(), c.former_chains().end());
  out.result.set_changed(true);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
