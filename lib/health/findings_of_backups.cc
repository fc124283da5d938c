#include "lib/health/findings_of_backups.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/restores.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/size.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::health {
namespace {

constexpr int64_t kOverdueGraceSecondsMax = 3600;
static_assert(backup::kRestoreJump == metadata::kIdJump);

void AddBridge(const metadata::Leader& leader, const backup::State& state, Findings& findings) {
  const auto* client = leader.state().FindClient(state.bridge.client());
  if (client != nullptr && client->name() == state.bridge.name() &&
      leader.live().client(client->id()).up) {
    return;
  }
  const bool has_work =
      !state.schedules.empty() ||
      std::ranges::any_of(state.jobs,
                          [](const auto& one) { return backup::IsActive(one.second); }) ||
      std::ranges::any_of(state.locations, [](const auto& one) { return one.second.follow(); });
  if (!has_work) return;
  findings
      .Add(Finding::WARNING, "bridge-down", "bridge",
           "no storpool_bridge is running: backups, restores and schedules wait")
      .Because("it has stopped, was never started, or does not reach metadata")
      .Until("a bridge connects to metadata")
      .Remedy("start it on a host that has the locations' files", {{Do::ENABLE, {remedy::kBridge}}})
      .Remedy("if it runs, restart it, so that it reads its settings again",
              {{Do::RESTART, {remedy::kBridge}}});
}

void AddLocation(const BackupLocation& location, const std::vector<BackupNewest>& newest,
                 Findings& findings) {
  const std::string subject = "location " + location.name();
  if (!location.error().empty()) {
    findings.Add(Finding::WARNING, "backup-location", subject, subject + " cannot be read")
        .Because(location.error())
        .Until("the bridge can read it")
        .Remedy("correct the cause, then check it",
                {Do::BY_HAND, {"storpoolctl location $0 refresh", location.name()}});
  }
  if (location.paused()) {
    findings
        .Add(Finding::WARNING, "backup-paused", subject,
             subject + " is paused: no backups are made, deleted or followed there")
        .Because(backup::WhyPaused(location))
        .Until("it is resumed")
        .Remedy(
            "adopt forgotten volumes, check the schedules, and make sure that no copy of this "
            "cluster uses it; then resume it",
            {"storpoolctl schedule list", {"storpoolctl location $0 resume", location.name()}});
  }
  if (!location.unmarked().empty()) {
    findings.Add(Finding::WARNING, "backup-unmarked", subject, backup::UnmarkedWarning(location, 0))
        .Because("no bridge has written its mark to " + subject + " yet")
        .Until("the mark is written, normally within seconds")
        .Remedy("make sure that a bridge runs and can write there; do not fail back until then",
                {Do::BY_HAND, {"storpoolctl location $0 refresh", location.name()}});
  }
  uint64_t damaged = 0;
  for (const BackupNewest& one : newest) {
    if (one.location() == location.key()) damaged += one.damaged();
  }
  damaged = std::max<uint64_t>(damaged, location.damaged());  // which release 8d6c3c7 leaves out
  if (damaged == 0) return;
  findings
      .Add(Finding::WARNING, "backup-damaged", subject,
           absl::StrCat(subject, " has ", damaged, " damaged backup", damaged == 1 ? "" : "s"))
      .Because("objects that they need are missing or damaged")
      .Until("their objects are back, or they expire or are deleted")
      .Remedy("list the objects; put them back and verify again, or back up the volumes again",
              {{"storpoolctl backup verify $0", location.name()}});
}

void AddFailedJobs(const backup::State& state, Findings& findings) {
  std::map<std::string, std::vector<const BackupJob*>> failed;  // by location
  for (const auto& [id, job] : state.jobs) {
    if (backup::NeedsAttention(job)) failed[job.location_key()].push_back(&job);
  }
  for (const auto& [key, jobs] : failed) {
    const BackupJob& job = *jobs.front();
    const std::string subject = "location " + backup::NameOfLocation(state, key);
    findings
        .Add(Finding::WARNING, "backup-failed", subject,
             absl::StrCat("job ", job.id(), " (", backup::KindText(job), " ",
                          backup::SubjectText(job), ") at ", subject, " has failed",
                          jobs.size() > 1 ? absl::StrCat(", and ", jobs.size() - 1, " more") : ""))
        .Because(job.error())
        .Until("it succeeds, is cancelled, or a later backup replaces it")
        .Remedy("correct the cause, then retry it",
                {{"storpoolctl backup job $0 retry", job.id()}});
  }
}

// When each volume last got what the schedule makes, by id.
std::map<uint64_t, int64_t> TimesOfNewest(const metadata::State& cluster,
                                          const BackupSchedule& schedule,
                                          const std::vector<BackupNewest>& newest) {
  std::map<uint64_t, int64_t> times;
  for (const BackupNewest& one : newest) {
    if (one.location() == schedule.location()) times[one.volume_id()] = one.created_seconds();
  }
  if (!schedule.location().empty()) return times;
  for (const auto& [id, snapshot] : cluster.volumes()) {
    if (!snapshot.snapshot() || snapshot.deleted()) continue;
    if (backup::TagValue(snapshot.tags(), backup::kScheduleTag) != schedule.name()) continue;
    times[snapshot.on_volume()] = snapshot.created_seconds();
  }
  return times;
}

void AddOverdue(const metadata::State& cluster, const BackupSchedule& schedule,
                const std::vector<BackupNewest>& newest, int64_t now_seconds, Findings& findings) {
  // An age of one interval plus the time of an upload is normal.
  const auto interval = static_cast<int64_t>(schedule.interval_seconds());
  const int64_t age_max = 2 * interval + std::min(interval, kOverdueGraceSecondsMax);
  // What a wrong clock has dated in the future hides nothing.
  const auto is_recent = [&](int64_t time) { return std::abs(now_seconds - time) <= age_max; };
  if (is_recent(schedule.created_seconds())) return;
  std::map<uint64_t, int64_t> times = TimesOfNewest(cluster, schedule, newest);
  std::multimap<int64_t, std::string> overdue;
  if (schedule.metadata() && !is_recent(times[0])) {
    overdue.emplace(times[0], "metadata");
  }
  for (const auto& [id, record] : cluster.volumes()) {
    if (record.snapshot() || record.deleted()) continue;
    if (is_recent(times[id]) || is_recent(record.created_seconds())) continue;
    const Volume volume = cluster.Shown(record);
    if (backup::Selects(schedule, volume)) overdue.emplace(times[id], "volume " + volume.name());
  }
  if (overdue.empty()) return;
  const auto& [time, name] = *overdue.begin();
  const std::string what = schedule.location().empty() ? "snapshot" : "good backup";
  const std::string age =
      time > now_seconds ? "dated in the future" : FormatSeconds(now_seconds - time) + " old";
  findings
      .Add(Finding::WARNING, "backup-overdue", "schedule " + schedule.name(),
           absl::StrCat("schedule ", schedule.name(), " is overdue: ",
                        time == 0 ? absl::StrCat(name, " has no ", what)
                                  : absl::StrCat("the newest ", what, " of ", name, " is ", age),
                        overdue.size() > 1 ? absl::StrCat("; ", overdue.size(), " in all") : ""))
      .Because("the bridge does not run, its jobs fail, or they take longer than the interval")
      .Until("each of its volumes has a recent one")
      .Remedy("look for failed or slow jobs", {"storpoolctl backup status"});
}

void AddPausedSchedule(const BackupSchedule& schedule, Findings& findings) {
  const std::string subject = "schedule " + schedule.name();
  findings.Add(Finding::WARNING, "backup-paused", subject, subject + " deletes no snapshots")
      .Because("metadata was restored, so what it keeps may be outdated")
      .Until("it is resumed, or set again")
      .Remedy("check what it keeps, then resume it",
              {"storpoolctl schedule list", {"storpoolctl schedule $0 resume", schedule.name()}});
}

void AddInterrupted(const Volume& volume, Findings& findings) {
  const std::string subject = (volume.snapshot() ? "snapshot " : "volume ") + volume.name();
  findings
      .Add(Finding::WARNING, "backup-interrupted", subject,
           subject + " is from a restore that may or may not have ended")
      .Because("metadata went back to a time when the restore was running")
      .Until("it is renamed or deleted")
      .Remedy("if the restore had ended, rename it; else delete it, and restore again",
              {"storpoolctl attach list", "storpoolctl backup status"});
}

// Snapshots that are older than the state itself tell what a rebuild of metadata has lost.
void AddLeftByRestores(const metadata::State& cluster, const backup::State& state,
                       Findings& findings) {
  if (state.restores.value_or(0) == 0) return;
  std::set<std::string> lost;
  for (const auto& [id, volume] : cluster.volumes()) {
    if (volume.deleted() || backup::RestoresBefore(id) >= state.restores) continue;
    if (backup::IsWorkVolume(volume)) AddInterrupted(volume, findings);
    if (!volume.snapshot() || backup::RestoresBefore(id) >= state.restores_at_creation) continue;
    for (const char* tag : {backup::kUploadTag, backup::kFollowedTag}) {
      const std::string key = backup::TagValue(volume.tags(), tag);
      if (!key.empty() && !state.locations.contains(key)) lost.insert("location " + key);
    }
    for (const char* tag : {backup::kUploadScheduleTag, backup::kScheduleTag}) {
      const std::string name = backup::TagValue(volume.tags(), tag);
      if (!name.empty() && !state.schedules.contains(name)) lost.insert("schedule " + name);
    }
  }
  if (lost.empty()) return;
  findings
      .Add(Finding::WARNING, "backup-settings-lost", "metadata",
           "backups have stopped, because metadata has lost " + absl::StrJoin(lost, ", "))
      .Because("it was rebuilt from the disks, or restored from before they were added")
      .Until("they exist again, or the snapshots that were taken for them are deleted")
      .Remedy(
          "add each location again with 'location NAME add', and all schedules with "
          "'schedule NAME set'; the backups are still there");
}

}  // namespace

Findings OfBackups(const metadata::Leader& leader, int64_t now_seconds) {
  Findings findings;
  const auto* bucket = leader.state().FindBucket(backup::kStateBucket);
  const backup::State state = backup::AfterRestores(
      bucket == nullptr ? backup::State()
                        : backup::DecodeState(bucket->values(), bucket->version()),
      leader.state().version());
  std::vector<BackupNewest> newest;
  if (const auto* published = leader.state().FindBucket(backup::kNewestBucket)) {
    for (const Tag& value : published->values()) {
      if (!backup::DecodeRecord(value.value(), newest.emplace_back())) newest.pop_back();
    }
  }
  AddBridge(leader, state, findings);
  for (const auto& [key, location] : state.locations) AddLocation(location, newest, findings);
  AddFailedJobs(state, findings);
  for (const auto& [name, schedule] : state.schedules) {
    AddOverdue(leader.state(), schedule, newest, now_seconds, findings);
    if (schedule.paused()) AddPausedSchedule(schedule, findings);
  }
  AddLeftByRestores(leader.state(), state, findings);
  return findings;
}

}  // namespace storpool::health
