#include "lib/health/project_health.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/health/capacity.h"
#include "lib/health/hosts.h"
#include "lib/health/volume_health.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/client_ids.h"

namespace storpool::health {
namespace {

// As for the findings requests-stalled and client-silent.
constexpr uint64_t kProjectStallMs = 10'000;

// The names of volumes and snapshots, by their trouble.
struct ProjectTroubles {
  std::set<std::string> lost_writes, down, full, too_few_copies, stalled, silent, client_down,
      delayed, lost_blocks, unlisted_blocks, client_unreached, lost_ranges;
  uint32_t not_up = 0;
};

bool HasFullDisk(const metadata::Leader& leader, uint32_t table) {
  return std::ranges::any_of(leader.state().DisksOfTable(table), [&leader](uint32_t disk) {
    const DiskRoom* room = SpaceOfDisk(disk, leader.state(), leader.live());
    return room != nullptr && metadata::IsFull(*room);
  });
}

void FindTroubledVolumes(const metadata::Leader& leader, const std::string& project, Instant now,
                         ProjectTroubles& troubles) {
  const metadata::State& state = leader.state();
  VolumeHealths healths(state, leader.live(), now);
  std::map<uint32_t, bool> is_full;  // by table
  const std::set<uint32_t> lost_chains = metadata::ChainsWithLostRanges(state);
  std::set<uint64_t> damaged;   // lineages
  std::set<uint32_t> unlisted;  // tables on disks that have more lost blocks than they list
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = SpaceOfDisk(record.disk().id(), state, leader.live());
    if (room == nullptr) continue;
    for (const LostBlock& block : room->scrub().lost()) damaged.insert(block.lineage());
    if (!room->scrub().more_lost()) continue;
    for (const auto& [table, lines] : state.records().lines_on) {
      const auto disks = state.DisksOfTable(table);
      if (std::ranges::count(disks, record.disk().id()) > 0) unlisted.insert(table);
    }
  }
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.project() != project || volume.deleted()) continue;
    const VolumeHealth of_volume = healths.Of(volume);
    const TableHealth& health = of_volume.all;
    troubles.not_up += health.Word() == "up" ? 0 : 1;
    if (volume.has_trash()) continue;
    if (health.down > 0) troubles.down.insert(metadata::NameOf(volume));
    if (!lost_chains.empty() && metadata::HasLostRanges(state, volume, lost_chains))
      troubles.lost_ranges.insert(metadata::NameOf(volume));
    for (const uint64_t lineage : metadata::LineagesRead(state, volume)) {
      if (damaged.contains(lineage)) troubles.lost_blocks.insert(metadata::NameOf(volume));
    }
    for (const uint32_t table : metadata::TablesRead(state, volume)) {
      if (unlisted.contains(table)) troubles.unlisted_blocks.insert(metadata::NameOf(volume));
    }
    const Line* line = state.FindLine(volume.lineage());
    if (volume.snapshot() || line == nullptr) continue;
    const auto [table, is_new] = is_full.try_emplace(line->table());
    if (is_new) table->second = HasFullDisk(leader, line->table());
    if (table->second) troubles.full.insert(metadata::NameOf(volume));
    if (of_volume.writes_wait) troubles.too_few_copies.insert(metadata::NameOf(volume));
  }
}

// A client reports only its oldest request, which may be another project's. What that request
// waits for in a chain then also holds up the client's other volumes there.
bool SharesWait(const metadata::State& state, const Volume& volume, const OpenRequest& request) {
  if (request.volume() == volume.id()) return true;
  const OpenRequest::Wait wait = request.waits_for();
  return (wait == OpenRequest::RESPONSE || wait == OpenRequest::CONNECTION ||
          wait == OpenRequest::FAILOVER) &&
         std::ranges::count(metadata::TablesRead(state, volume), request.chain() >> 16) > 0;
}

void FindTroubledRequests(const metadata::Leader& leader, const std::string& project, Instant now,
                          ProjectTroubles& troubles) {
  const metadata::State& state = leader.state();
  for (const auto& [client, id] : state.attachments_by_client()) {
    const Volume* volume = state.FindVolume(id);
    const auto client_id = static_cast<uint32_t>(client);
    if (volume == nullptr || volume->project() != project) continue;
    if (!leader.live().client(client_id).up) {
      auto& names =
          MayBeCutOff(leader, client_id) ? troubles.client_unreached : troubles.client_down;
      if (!model::IsLeasedClientId(client_id)) names.insert(metadata::NameOf(*volume));
      continue;
    }
    if (leader.live().stalls().delayed_volumes().contains(id))
      troubles.delayed.insert(metadata::NameOf(*volume));
    const metadata::RequestReport report = leader.live().requests(client_id);
    const auto silent_ms = static_cast<uint64_t>((now - report.at).millis());
    if (silent_ms >= kProjectStallMs) {
      if (!model::IsLeasedClientId(client_id)) troubles.silent.insert(metadata::NameOf(*volume));
    } else if (report.oldest.age_ms() + silent_ms >= kProjectStallMs &&
               SharesWait(state, *volume, report.oldest)) {
      troubles.stalled.insert(metadata::NameOf(*volume));
    }
  }
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = SpaceOfDisk(record.disk().id(), state, leader.live());
    if (room == nullptr) continue;
    for (const RefusedSession& session : room->refused_sessions()) {
      const Volume* volume = state.FindVolume(session.volume());
      if (volume != nullptr && volume->project() == project)
        troubles.lost_writes.insert(metadata::NameOf(*volume));
    }
  }
}

void AddQuotaWarnings(const metadata::State& state, const Project& project, StatusAnswer& answer) {
  const ProjectAmounts used = state.records().UseOf(project.name()).all;
  const auto warn = [&answer](uint64_t use, uint64_t quota, const char* name, const char* effect) {
    if (quota != 0 && use >= quota)
      answer.add_warnings(absl::StrCat("the project's ", name, " is used up: ", effect));
  };
  const ProjectAmounts& quota = project.quota();
  warn(used.volume_bytes(), quota.volume_bytes(), "quota", "no volume can be created or grown");
  warn(used.snapshot_bytes(), quota.snapshot_bytes(), "snapshotQuota", "no snapshot can be taken");
  warn(used.objects(), quota.objects(), "objectQuota", "no volume or snapshot can be created");
  if (!metadata::HasExcessOfBackups(state, project)) return;
  answer.add_warnings(
      "backup schedules or restores have taken the project above a quota: nothing can be created "
      "or grown until you delete something, or an admin deletes theirs or raises the quota");
}

}  // namespace

void AddHealthOfProject(const metadata::Leader& leader, const std::string& project, Instant now,
                        StatusAnswer& answer) {
  ProjectTroubles troubles;
  FindTroubledVolumes(leader, project, now, troubles);
  FindTroubledRequests(leader, project, now, troubles);
  const auto some_of = [](const std::set<std::string>& names) {
    return *names.begin() +
           (names.size() > 1 ? absl::StrCat(" and ", names.size() - 1, " more") : "");
  };
  const auto add = [&](const char* before, const std::set<std::string>& names, const char* after) {
    if (!names.empty()) answer.add_reasons(absl::StrCat(before, some_of(names), after));
  };
  if (!troubles.delayed.empty()) {
    answer.add_warnings(
        absl::StrCat("requests to ", some_of(troubles.delayed), " keep waiting for over a second"));
  }
  if (!troubles.lost_ranges.empty()) {  // Nobody knows when all have been overwritten.
    answer.add_warnings(absl::StrCat("some ranges of ", some_of(troubles.lost_ranges),
                                     " were lost: reads and partial writes fail there until they "
                                     "are overwritten; restore from a backup"));
  }
  add("requests to ", troubles.lost_writes, " fail: acknowledged writes were lost");
  add("requests to ", troubles.down, " wait: some data has no copy that is up");
  add("writes to ", troubles.full, " fail where they need new space: the storage is full");
  add("writes to ", troubles.too_few_copies, " wait: fewer copies are up than minCopies");
  add("requests to ", troubles.stalled, " are stalled: a request has waited for over 10 s");
  add("requests to ", troubles.silent, " may be stalled: the client is silent");
  add("the client of ", troubles.client_down, " is down: start it, or detach by force");
  add("the client of ", troubles.client_unreached,
      " is down or cut off: start it or fix its network, or detach by force");
  add("reads of ", troubles.lost_blocks, " may fail: some blocks have no good copy");
  add("reads of ", troubles.unlisted_blocks,
      " may fail: a disk has lost more blocks than it lists");
  if (troubles.not_up != 0) {
    answer.add_reasons(
        absl::StrCat(troubles.not_up, " volumes and snapshots are not up; see 'volume status'"));
  }
  if (const Project* own = metadata::FindProject(leader.state(), project))
    AddQuotaWarnings(leader.state(), *own, answer);
}

}  // namespace storpool::health
