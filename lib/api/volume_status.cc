// How volumes and snapshots are, and where they lie.
#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/api/space_holders.h"
#include "lib/health/volume_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

std::string ReasonFor(const health::TableHealth& health, uint32_t min_copies) {
  const std::string disks = absl::StrJoin(health.missing_disks, ", ");
  const std::string last = health.last_copies == 0 ? ""
                                                   : absl::StrCat("; ", health.last_copies,
                                                                  " chains have only one copy");
  if (health.down_by_lost_writes > 0) {
    return absl::StrCat("all mirrors of ", health.down_by_lost_writes,
                        " chains have lost writes: disks ", absl::StrJoin(health.lost_writes, ", "),
                        "; see 'recover'");
  }
  if (health.down > 0) {
    return absl::StrCat(health.down, " chains wait for a disk that has all their data: ",
                        absl::StrJoin(health.waited_for, ", "));
  }
  if (health.unheard > 0) {
    return absl::StrCat("metadata hears no mirror of ", health.unheard, " chains; see 'status'");
  }
  if (health.open < health.chains) return "chains are changing members; this takes a moment";
  const uint32_t short_chains =
      (min_copies > 1 ? health.last_copies : 0) + (min_copies > 2 ? health.lack_one : 0);
  if (short_chains > 0) {
    return absl::StrCat("writes to ", short_chains, " chains wait: they have fewer than ",
                        min_copies, " copies (minCopies) without disks ", disks);
  }
  if (health.syncing > 0) return absl::StrCat("disks ", disks, " are resyncing", last);
  if (health.degraded > 0) {
    return absl::StrCat(health.missing_disks.size() == 1 || last.empty()
                            ? "a mirror is missing: disks "
                            : "mirrors are missing: disks ",
                        disks, "; I/O continues", last);
  }
  return "";
}

VolumeStatus StatusOf(const metadata::State& state, const Volume& volume,
                      const health::VolumeHealth& of_volume) {
  const Table& table = *state.FindTable(state.FindLine(volume.lineage())->table());
  const health::TableHealth& health = of_volume.all;
  VolumeStatus status;
  status.set_name(volume.name());
  status.set_global_id(volume.global_id());
  status.set_snapshot(volume.snapshot());
  *status.mutable_tags() = volume.tags();
  status.set_size_bytes(volume.size_bytes());
  status.set_replication(table.replication());
  status.set_status(std::string(health.Word()));
  status.set_chains(health.chains);
  status.set_chains_degraded(health.degraded);
  status.set_chains_syncing(health.syncing);
  status.set_chains_down(health.down);
  status.set_syncing_bytes(health.syncing_bytes);
  status.set_migrating(health.moving > 0);
  status.set_chains_to_move(health.moving);
  // As StorPool tells them apart: without the former it is down, without the others it goes on.
  for (const uint32_t disk : health.waited_for) status.add_down_disks(disk);
  for (const uint32_t disk : health.lost_writes) status.add_down_disks(disk);
  for (const uint32_t disk : health.absent_disks) {
    if (!health.waited_for.contains(disk)) status.add_missing_disks(disk);
  }
  for (const uint32_t disk : health.ejecting_disks) status.add_soft_ejecting_disks(disk);
  const bool writes_there = !volume.snapshot() && of_volume.worst_table == table.id();
  status.set_reason(
      ReasonFor(of_volume.worst, writes_there ? metadata::MinCopiesOf(state, volume) : 0));
  if (of_volume.worst_table != table.id()) {
    status.set_reason(
        absl::StrCat("it also reads from ",
                     metadata::NameOfTable(state, *state.FindTable(of_volume.worst_table)),
                     ", where ", status.reason()));
  }
  return status;
}

// Whether the snapshot holds data of its volume in a place that the volume has left.
bool KeepsSource(const metadata::State& state, const Volume& snapshot, const Volume& volume) {
  const auto fill = state.fills().find(volume.lineage());
  const bool has_fill = fill != state.fills().end();
  if (has_fill && !fill->second.done()) return false;
  if (snapshot.lineage() == volume.lineage() &&
      (!has_fill || snapshot.layer() >= fill->second.layer())) {
    return false;
  }
  std::vector<uint64_t> lineages = state.Ancestors(snapshot.lineage());
  lineages.push_back(snapshot.lineage());
  return std::ranges::any_of(lineages, [&](uint64_t lineage) {
    const Line& line = *state.FindLine(lineage);
    return line.volume() == volume.id() &&
           line.table() != state.FindLine(volume.lineage())->table();
  });
}

// Their names, by volume.
std::map<uint64_t, std::vector<std::string>> SnapshotsKeepingSources(const metadata::State& state,
                                                                     const std::string& project) {
  std::map<uint64_t, std::vector<std::string>> names;
  for (const auto& [id, snapshot] : state.volumes()) {
    if (!snapshot.snapshot() || state.FindLayer(snapshot.lineage(), snapshot.layer()) == nullptr) {
      continue;
    }
    if (!metadata::Sees(project, snapshot)) continue;
    const Volume* volume = state.FindVolume(snapshot.on_volume());
    if (volume != nullptr && KeepsSource(state, snapshot, *volume)) {
      names[volume->id()].push_back(metadata::NameOf(snapshot));
    }
  }
  return names;
}

void AddKeptSource(const std::vector<std::string>& snapshots, VolumeStatus& status) {
  constexpr size_t kNamesShown = 5;
  status.mutable_source_kept_by()->Add(snapshots.begin(), snapshots.end());
  if (snapshots.empty() || !status.reason().empty()) return;
  const auto shown = std::span(snapshots).first(std::min(snapshots.size(), kNamesShown));
  status.set_reason(absl::StrCat(
      "it has moved; its former place keeps data until these snapshots, and what reads "
      "them, are deleted: ",
      absl::StrJoin(shown, ", "),
      snapshots.size() > shown.size()
          ? absl::StrCat(" and ", snapshots.size() - shown.size(), " more")
          : ""));
}

void AddWork(const metadata::Leader& leader, const Volume& volume, const std::string& project,
             VolumeStatus& status) {
  const metadata::Records& records = leader.state().records();
  const metadata::FillRecord* fill = records.fills.Find(volume.lineage());
  if (fill == nullptr || fill->done() || fill->volume() != volume.id())
    fill = records.merges.Find(volume.lineage());
  const bool is_read =
      volume.snapshot() && leader.state().Clones(volume.lineage(), volume.layer()) > 0;
  if (volume.deleted() && is_read) {
    status.set_reason("deleted, but still " +
                      WhyLayerStays(leader, volume.lineage(), volume.layer(), project));
  } else if (volume.deleted()) {
    const metadata::LineProgress::Work work = leader.lines().WorkOn(volume.lineage());
    status.set_work("deleting");
    status.set_work_all(work.all);
    status.set_work_done(work.all - work.left);
    const std::string awaited = NodesAwaitedByRemoval(leader.state(), volume.lineage());
    if (!awaited.empty()) status.set_reason("deleted; its removal waits for " + awaited);
  } else if (fill != nullptr) {
    status.set_work(metadata::IsAutomaticMerge(*fill) ? "merging" : "filling");
    status.set_work_all(fill->end());
    status.set_work_done(fill->next());
  }
}

}  // namespace

void Admin::Call(const VolumeStatusRequest& request, Done<VolumeStatusAnswer> done) {
  const std::string& project = done.caller().project();
  std::vector<const Volume*> wanted;
  absl::StatusOr<Volume> one;
  if (request.name().empty()) {
    wanted = ByName(false, project);
    for (const Volume* snapshot : ByName(true, project)) wanted.push_back(snapshot);
  } else {
    one = Find(request.name(), KindAsked(request));
    if (!one.ok()) return done(one.status());
    wanted.push_back(&*one);
  }
  VolumeStatusAnswer answer;
  answer.set_generation(generation());
  const bool moves = std::ranges::any_of(
      state().chains(), [](const auto& chain) { return metadata::IsMoving(chain.second); });
  if (!moves && project.empty()) {
    answer.set_moves_wait_for(state().cluster().relocator_off()
                                  ? "the relocator is off"
                                  : health::WhyMovesWait(state(), live()));
  }
  health::VolumeHealths healths(state(), live(), clock_.Now());
  std::map<uint64_t, std::vector<std::string>> keeping = SnapshotsKeepingSources(state(), project);
  const std::set<uint32_t> lost = metadata::ChainsWithLostRanges(state().records());
  for (const Volume* volume : wanted) {
    VolumeStatus& status = *answer.add_volumes();
    status = StatusOf(state(), state().Shown(*volume), healths.Of(*volume));
    if (status.reason().empty() && metadata::HasLostRanges(state().records(), *volume, lost)) {
      status.set_reason("some ranges were lost, and fail reads until they are overwritten");
    }
    AddWork(leader_, *volume, project, status);
    AddKeptSource(keeping[volume->id()], status);
  }
  done(std::move(answer));
}

void Admin::Call(const VolumeDescribeRequest& request, Done<VolumeDescribeAnswer> done) {
  const absl::StatusOr<Volume> volume = Find(request.name(), KindAsked(request));
  if (!volume.ok()) return done(volume.status());
  VolumeDescribeAnswer answer;
  answer.set_generation(generation());
  *answer.mutable_info() = Describe(*volume, done.caller().project());
  for (const uint32_t raw : state().ChainsOfTable(state().FindLine(volume->lineage())->table())) {
    VolumeDescribeAnswer::Row& row = *answer.add_chains();
    const metadata::ChainRecord* chain = state().FindChain(raw);
    for (const uint32_t disk : chain->desired()) row.add_wanted(disk);
    for (const ChainMember& m : chain->config().last_opened().members()) {
      if (m.role() == CHAIN_ROLE_SERVING) row.add_disks(m.disk());
    }
  }
  answer.set_first_chain(
      metadata::FirstChainOf(volume->lineage(), static_cast<uint32_t>(answer.chains_size())));
  done(std::move(answer));
}

}  // namespace storpool::api
