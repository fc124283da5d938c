#include "lib/health/findings_of_backups.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/size.h"

namespace storpool::health {
namespace {

constexpr int64_t kOverdueGraceSecondsMax = 3600;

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
      .Because("it has stopped, or was never started")
      .Until("a bridge connects to metadata")
      .Remedy("start it on a host that has the locations' files",
              {"systemctl enable --now storpool_bridge"});
}

void AddLocation(const BackupLocation& location, const std::vector<BackupNewest>& newest,
                 Findings& findings) {
  const std::string subject = "location " + location.name();
  if (!location.error().empty()) {
    findings.Add(Finding::WARNING, "backup-location", subject, subject + " cannot be read")
        .Because(location.error())
        .Until("the bridge can read it")
        .Remedy("correct the cause, then check it", {"storpoolctl " + subject + " refresh"});
  }
  if (location.paused()) {
    findings
        .Add(Finding::WARNING, "backup-paused", subject,
             subject + " is paused: no backups are made or deleted there")
        .Because(
            "it has newer backups of this cluster than metadata knows: metadata was restored, "
            "or a copy of this cluster writes there")
        .Until("it is resumed")
        .Remedy("make sure that no copy of this cluster uses it, then resume it",
                {"storpoolctl " + subject + " resume"});
  }
  uint64_t damaged = 0;
  for (const BackupNewest& one : newest) {
    if (one.location() == location.key()) damaged += one.damaged();
  }
  if (damaged == 0) return;
  findings
      .Add(Finding::WARNING, "backup-damaged", subject,
           absl::StrCat(subject, " has ", damaged, " damaged backup", damaged == 1 ? "" : "s"))
      .Because("objects that they need are missing or damaged")
      .Until("they are deleted, or verify finds their objects intact")
      .Remedy("back up their volumes again, then delete them with 'backup delete'",
              {"storpoolctl backup list " + subject});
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
                {absl::StrCat("storpoolctl backup job ", job.id(), " retry")});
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
    times[snapshot.on_volume()] = std::max(times[snapshot.on_volume()], snapshot.created_seconds());
  }
  return times;
}

void AddOverdue(const metadata::State& cluster, const BackupSchedule& schedule,
                const std::vector<BackupNewest>& newest, int64_t now_seconds, Findings& findings) {
  // An age of one interval plus the time of an upload is normal.
  const auto interval = static_cast<int64_t>(schedule.interval_seconds());
  const int64_t due = now_seconds - 2 * interval - std::min(interval, kOverdueGraceSecondsMax);
  std::map<uint64_t, int64_t> times = TimesOfNewest(cluster, schedule, newest);
  std::multimap<int64_t, std::string> overdue;
  if (schedule.metadata() && std::max(times[0], schedule.created_seconds()) < due) {
    overdue.emplace(times[0], "metadata");
  }
  for (const auto& [id, record] : cluster.volumes()) {
    if (record.snapshot() || record.deleted()) continue;
    if (std::max({times[id], schedule.created_seconds(), record.created_seconds()}) >= due)
      continue;
    const Volume volume = cluster.Shown(record);
    if (backup::Selects(schedule, volume)) overdue.emplace(times[id], "volume " + volume.name());
  }
  if (overdue.empty()) return;
  const auto& [time, name] = *overdue.begin();
  const std::string what = schedule.location().empty() ? "snapshot" : "good backup";
  findings
      .Add(Finding::WARNING, "backup-overdue", "schedule " + schedule.name(),
           absl::StrCat("schedule ", schedule.name(), " is overdue: ",
                        time == 0 ? absl::StrCat(name, " has no ", what)
                                  : absl::StrCat("the newest ", what, " of ", name, " is ",
                                                 FormatSeconds(now_seconds - time), " old"),
                        overdue.size() > 1 ? absl::StrCat("; ", overdue.size(), " in all") : ""))
      .Because("the bridge does not run, its jobs fail, or they take longer than the interval")
      .Until("each of its volumes has a recent one")
      .Remedy("look for failed or slow jobs", {"storpoolctl backup status"});
}

}  // namespace

Findings OfBackups(const metadata::Leader& leader, int64_t now_seconds) {
  Findings findings;
  const auto* bucket = leader.state().FindBucket(backup::kStateBucket);
  if (bucket == nullptr) return findings;
  const backup::State state = backup::DecodeState(bucket->values(), bucket->version());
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
  }
  return findings;
}

}  // namespace storpool::health
