// Findings about work that was asked for: moves, drains and fills.

#include <algorithm>
#include <map>
#include <ranges>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/size.h"
#include "lib/health/disk_health.h"
#include "lib/health/findings.h"
#include "lib/health/volume_health.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::health {
namespace {

struct Moves {
  uint32_t planned = 0;
  uint32_t under_way = 0;
  std::map<uint32_t, uint32_t> to_drain;  // by disk in soft eject: its chains
  std::set<std::string> awaited;
};

Moves MovesOf(const metadata::State& state) {
  Moves moves;
  for (const auto& [raw, record] : state.chains()) {
    // What a lost disk needs is a matter of its chains' health.
    const bool is_planned = metadata::IsToMove(record) && !record.urgent();
    moves.planned += is_planned;
    if (is_planned) moves.awaited.merge(AwaitedDisks(state, record));
    moves.under_way += is_planned && metadata::IsMoving(record);
    for (const ChainMember& member : record.config().named().members()) {
      const metadata::DiskRecord* disk = state.FindDisk(member.disk());
      if (disk != nullptr && disk->disk().soft_eject() != Disk::SOFT_EJECT_OFF)
        ++moves.to_drain[member.disk()];
    }
  }
  return moves;
}

// The disk's own node, unless that is leaving with its host.
uint32_t NodeForReplacement(const metadata::State& state, const Disk& disk) {
  const auto stays = [&state](const Node& node) {
    return metadata::StateOfHost(state, node.host()) == Host::ACTIVE;
  };
  const Node* own = state.FindNode(disk.node());
  if (own == nullptr || stays(*own)) return disk.node();
  for (const auto& [id, node] : state.nodes()) {
    if (node.up() && stays(node)) return node.id();
  }
  return disk.node();
}

// False: nothing holds it up.
bool AddDrain(const metadata::Leader& leader, const Disk& disk, uint32_t chains, bool stands,
              Findings& findings) {
  const std::string subject = Subject("disk", disk.id());
  const std::string ends = absl::StrCat(
      "its ", chains, " chains have moved to other disks, or the soft eject is cancelled");
  if (disk.soft_eject() == Disk::SOFT_EJECT_PAUSED) {
    findings
        .Add(Finding::NOTE, "drain-paused", subject,
             absl::StrCat("the soft eject of ", subject, " is paused"))
        .Because("an operator has paused it")
        .Until(ends)
        .Remedy("resume it", {{"storpoolctl disk $0 softEject", disk.id()}});
    return true;
  }
  if (!stands) return false;
  const std::string& why = leader.live().relocation_blocked();
  findings
      .Add(Finding::WARNING, "drain-blocked", subject,
           absl::StrCat(subject, " cannot be drained: ", why))
      .Because("no disk can take its chains: " + why)
      .Until(ends)
      .RemedyByDisk(leader.state(), NodeForReplacement(leader.state(), disk),
                    GroupsOf(disk.id(), leader.state()))
      .Remedy("keep the disk", {{"storpoolctl disk $0 softEjectCancel", disk.id()}});
  return true;
}

void AddDiscardRemedy(const metadata::State& state, const Volume& volume, FindingDraft& draft) {
  if (!metadata::IsSavedByDiscard(state.records(), volume)) return;
  const std::string name = metadata::NameOf(volume);
  draft.Remedy("if that place is lost, return to the former one and lose the writes made since",
               {{"storpoolctl detach volume $0 all force yes", name},
                {"storpoolctl volume $0 cancelMove discardWrites yes", name}});
}

constexpr char kCannotMerge[] = " cannot be merged with its parents: ";

// A merge for space only saves some; other copies are awaited.
Finding::Severity SeverityOfWait(const metadata::ParentMerge& merge) {
  return merge.reason() == metadata::ParentMerge::SPACE ? Finding::NOTE : Finding::WARNING;
}

void AddMergeWithoutRoom(const metadata::State& state,
                         const metadata::MergePlanner::Candidate& merge, Findings& findings) {
  const Volume* volume = metadata::UserOfLineage(state.records(), merge.merge.lineage());
  const metadata::DiskRecord* disk = state.FindDisk(merge.short_disk);
  if (volume == nullptr || disk == nullptr) return;
  const std::string subject = metadata::Called(*volume);
  findings
      .Add(Finding::WARNING, "fill-waits", subject,
           absl::StrCat(subject, kCannotMerge, "disk ", merge.short_disk,
                        " has no room for the copy"))
      .Because(
          merge.basis.reason == metadata::ParentMerge::SPACE
              ? absl::StrCat("the merge would free ", FormatSize(merge.amounts.freed_bytes),
                             " of deleted snapshots")
              : "its row of parents must be shortened before many more clones, reverts or moves")
      .Because(absl::StrCat("it first copies ", FormatSize(merge.amounts.copied_bytes),
                            ", and leaves a tenth of each disk free, besides what running moves "
                            "and merges may still copy"))
      .Until("there is room, or less to copy")
      .RemedyByDisk(state, disk->disk().node(), GroupsOf(merge.short_disk, state))
      .Remedy("delete or trim unneeded data", {"storpoolctl volume usedSpace"});
}

void AddMergeWithoutMirrors(const metadata::State& state, uint64_t lineage,
                            const metadata::ParentMerge& merge, Findings& findings) {
  const Volume* volume = metadata::UserOfLineage(state.records(), lineage);
  if (volume == nullptr) return;
  const std::string subject = metadata::Called(*volume);
  const bool is_rebase = merge.reason() == metadata::ParentMerge::REBASE;
  findings
      .Add(SeverityOfWait(merge), "fill-waits", subject,
           absl::StrCat(subject, is_rebase ? " cannot be made independent: " : kCannotMerge,
                        "its chains lack mirrors"))
      .Because("after a merge, data that has all its copies now would have fewer")
      .Until("all mirrors are back or rebuilt")
      .Remedy("bring those disks back");
}

void AddRunningFill(const metadata::State& state, const metadata::FillRecord& fill,
                    const std::string& subject, const std::string& ends, Findings& findings) {
  findings
      .Add(Finding::NOTE, "clone-fills", subject,
           subject + (fill.returns() ? " is returning from a cancelled move"
                                     : " is being made independent"))
      .Because("it was rebased, or given another template; it can be used meanwhile")
      .Until(ends)
      .RemedyByLimit(state)
      .Remedy("wait", {Do::WAIT, "storpoolctl --watch task list"});
}

void AddFill(const metadata::Leader& leader, const metadata::FillRecord& fill, const Volume& volume,
             VolumeHealths& healths, Findings& findings) {
  const metadata::State& state = leader.state();
  const std::string subject = metadata::Called(volume);
  const std::string ends = absl::StrCat("all ", fill.end(), " chunks are copied from its parents; ",
                                        fill.next(), " are done");
  const bool moves = metadata::SourceOfMove(state.records(), volume).has_value();
  const bool is_automatic = metadata::IsAutomaticMerge(fill);
  const auto waits = [&](const std::string& why) {
    return findings
        .Add(SeverityOfWait(fill.merge()), "fill-waits", subject,
             absl::StrCat(subject,
                          is_automatic ? kCannotMerge
                          : moves      ? " cannot finish its move: "
                                       : " cannot be made independent: ",
                          why))
        .Because(why)
        .Until(ends);
  };
  const auto is_up = [&](const auto& client) {
    return leader.live().client(client.second.id()).up;
  };
  const auto can_copy = [&](const auto& client) {
    return is_up(client) && metadata::MayRunFills(state, client.second);
  };
  const VolumeHealth health = healths.Of(volume);
  if (std::ranges::none_of(state.clients(), is_up)) {
    waits("no client is running")
        .Because("clients do the copying")
        .Remedy("start a client", {{Do::RESTART, {remedy::kClient}}},
                state.clients().empty() ? "" : Subject("client", state.clients().begin()->first));
  } else if (std::ranges::none_of(state.clients(), can_copy)) {
    waits(metadata::FindWitness(state) == nullptr
              ? "only restricted hosts run a client"
              : "only the witness or restricted hosts run a client")
        .Because("clients with the cluster secret do the copying, except that of a witness")
        .Remedy("start a client on a storage host", {{Do::RESTART, {remedy::kClient}}});
  } else if (health.worst.down > 0) {
    const std::string table = metadata::NameOfTable(state, *state.FindTable(health.worst_table));
    FindingDraft draft = waits(WhatIsDown("of " + table, health.worst));
    AddDiscardRemedy(state, volume, draft.Remedy("bring those disks back"));
  } else if (const uint32_t disk = leader.fills().ShortDiskOf(fill.lineage());
             disk != 0 && state.FindDisk(disk) != nullptr) {
    const auto is_running = [](const auto& one) { return !one.second.done(); };
    const bool yields = fill.has_merge() && std::ranges::any_of(state.fills(), is_running);
    FindingDraft draft = waits(absl::StrCat(
        "disk ", disk, yields ? " may need its room for the running moves" : " is nearly full"));
    if (yields) draft.Remedy("wait", {Do::WAIT, "storpoolctl --watch task list"});
    draft.RemedyByDisk(state, state.FindDisk(disk)->disk().node(), GroupsOf(disk, state))
        .Remedy("delete or trim unneeded data", {"storpoolctl volume usedSpace"});
    if (!moves) return;
    draft.Remedy("cancel the move",
                 {{"storpoolctl volume $0 cancelMove", metadata::NameOf(volume)}});
  } else if (const std::string error = leader.fills().ErrorOf(fill.lineage()); !error.empty()) {
    FindingDraft draft = waits(error);
    if (metadata::HasLostRanges(state, volume, metadata::ChainsWithLostRanges(state))) {
      draft.Because("lost ranges cannot be copied")
          .Remedy(
              "restore it from a backup into a new volume, or copy what is readable into one; then "
              "delete it");
    } else {
      draft.Remedy("fix the cause; the copy is retried every 5 s");
    }
    AddDiscardRemedy(state, volume, draft);
  } else if (leader.fills().WaitsForMirrors(fill)) {
    AddMergeWithoutMirrors(state, fill.lineage(), fill.merge(), findings);
  } else if (!is_automatic) {
    AddRunningFill(state, fill, subject, ends, findings);
  }
}

}  // namespace

Findings OfMoves(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  const Moves moves = MovesOf(state);
  const std::string& blocked = leader.live().relocation_blocked();
  const bool stands = !blocked.empty() && moves.under_way == 0;
  Findings findings;
  size_t held = 0;
  for (const auto& [disk, chains] : moves.to_drain) {
    held += AddDrain(leader, state.FindDisk(disk)->disk(), chains, stands, findings);
  }
  if (state.cluster().relocator_off()) {
    if (moves.planned == 0 && held == moves.to_drain.size()) return findings;
    findings
        .Add(Finding::NOTE, "relocator-off", "relocator",
             "chains need to move, but the relocator is off")
        .Because("an operator has switched it off")
        .Until("it is on, and has moved them")
        .Remedy("switch it on", {"storpoolctl relocator on"});
  } else if (moves.planned > 0 && (!stands || held == 0)) {
    findings
        .Add(Finding::NOTE, "chains-moving", "relocator",
             absl::StrCat(moves.planned, " chains need to move",
                          moves.awaited.empty() ? "" : "; some wait for ",
                          absl::StrJoin(moves.awaited, ", ")))
        .Because(
            absl::StrCat("a placement group or template has changed, a disk is being drained, or "
                         "mirrors are put in order after a fault",
                         stands ? "; they are blocked because " + blocked : ""))
        .Until("all chains have moved")
        .RemedyByLimit(state)
        .Remedy("wait; this command shows the remaining time",
                {Do::WAIT, "storpoolctl governor status"});
  }
  return findings;
}

Findings OfFills(const metadata::Leader& leader, Instant now) {
  const metadata::State& state = leader.state();
  VolumeHealths healths(state, leader.live(), now);
  Findings findings;
  for (const auto& [lineage, fill] : state.fills()) {
    const Volume* volume = state.FindVolume(fill.volume());
    if (!fill.done() && volume != nullptr) AddFill(leader, fill, *volume, healths, findings);
  }
  for (const auto& [lineage, merge] : state.merges()) {
    const Volume* volume = metadata::UserOfLineage(state.records(), lineage);
    if (volume == nullptr || metadata::IsMergeHeldUp(state.records(), lineage)) continue;
    AddFill(leader, merge, *volume, healths, findings);
  }
  std::set<const Volume*> named;  // A row of deleted parents has a candidate for each.
  for (const auto& [lineage, candidate] :
       leader.merge_planner().candidates() | std::views::reverse) {
    if (candidate.short_disk == 0 && !candidate.lacks_mirrors) continue;
    if (!named.insert(metadata::UserOfLineage(state.records(), lineage)).second) continue;
    AddMergeWithoutRoom(state, candidate, findings);
    if (candidate.lacks_mirrors && candidate.short_disk == 0) {
      AddMergeWithoutMirrors(state, lineage, candidate.merge.merge(), findings);
    }
  }
  return findings;
}

}  // namespace storpool::health
