// What must hold in a random history of backups.
#include <algorithm>
#include <cstdio>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/restores.h"
#include "tests/sim/backup_run.h"

namespace storpool::sim {
namespace {

using backup::JobKind;
using backup::TagValue;

const metadata::State& MetadataOf(BackupSite& site) {
  return site.cluster().metadata().leader().state();
}

}  // namespace

void BackupRun::Trace(const Member& member, const std::string& text) const {
  if (is_verbose_ && violation_.empty()) std::printf("%s: %s\n", member.name.c_str(), text.c_str());
}

void BackupRun::Violate(const std::string& text) {
  if (violation_.empty()) violation_ = text;
}

// It takes no step, so it can be asked while the bridge is in one.
backup::State BackupRun::StateOf(Member& member) {
  const metadata::State& state = MetadataOf(*member.site);
  const auto& bucket = *state.FindBucket(backup::kStateBucket);
  return backup::AfterRestores(backup::DecodeState(bucket.values(), bucket.version()),
                               state.version());
}

// Before each change of a volume.
void BackupRun::NoteSnapshots(Member& member) {
  if (member.site == nullptr) return;
  const metadata::State& state = MetadataOf(*member.site);
  for (const auto& [id, snapshot] : state.volumes()) {
    const Volume* volume = snapshot.snapshot() ? state.FindVolume(snapshot.on_volume()) : nullptr;
    if (volume == nullptr || !member.volumes.contains(volume->global_id())) continue;
    member.snapshots.try_emplace(id, member.volumes.at(volume->global_id()));
  }
}

// Downloads that have begun, and what volumes have failed over to.
BackupRun::Needs BackupRun::CurrentNeeds() {
  Needs needs;
  const bool can_hold = !Has("failed-requests") && !Has("late-writes") && !Has("full-target") &&
                        !Has("overlaps") && !Has("lost-objects") && !Has("unreadable-objects");
  const auto add = [&](const Member& member, const std::string& series, const std::string& id) {
    const BackupLedger::Entry* entry = ledger_.Find(series, id);
    if (entry == nullptr) return;
    // The copy cannot know of the first site's jobs, and a hold that was not written binds nobody.
    const bool is_own = series.starts_with(member.site->uuid());
    const std::string hold = backup::ObjectName("hold/", series, entry->info.number()) + "-";
    if (is_own ? copy_.site == nullptr : can_hold || !target_.Names(hold).empty())
      needs.emplace(series, id);
  };
  for (Member* member : {&first_, &second_}) {
    for (const auto& [id, job] : StateOf(*member).jobs) {
      if (!backup::IsDownload(job) || !backup::IsActive(job) || !job.has_work()) continue;
      const BackupJob::Item& item = job.items(static_cast<int>(job.item()));
      add(*member, item.series(), item.backup());
    }
  }
  const metadata::State& state = MetadataOf(*second_.site);
  for (const auto& [id, volume] : state.volumes()) {
    const Volume* copy =
        state.FindVolume(backup::NumberOfGlobalId(TagValue(volume.tags(), backup::kOriginTag)));
    if (copy == nullptr) continue;
    add(second_, backup::SeriesOfTag(TagValue(copy->tags(), backup::kCopySeriesTag)),
        TagValue(copy->tags(), backup::kCopyIdTag));
  }
  return needs;
}

void BackupRun::OnPut(Member& member, const std::string& name, const std::string& bytes) {
  Trace(member, "put " + name);
  if (name.starts_with(backup::kIndexes)) {
    const auto index = Decoded<backup::Index>(name, bytes);
    for (const BackupInfo& info : index.backups()) {
      Trace(member, absl::StrCat("  ", info.id(), " ", info.number(), " ", backup::StateText(info),
                                 " ", info.schedule()));
    }
  }
  if (name.starts_with("hold/") || name.starts_with("damaged-")) return;
  // It can only make a failback fail.
  if (name.starts_with("send/") && name.find("-stopped") != std::string::npos) return;
  // A write that lands late was sent before.
  if (member.is_in_step && member.is_unconfirmed) {
    Violate(absl::StrCat("restored metadata writes ", name, " before it is confirmed"));
  }
  member.has_written = member.has_written || name.starts_with(backup::kPacks);
  if (first_.has_written && copy_.has_written && !was_resumed_) {
    Violate("two copies of the cluster write packs: " + name);
  }
  ledger_.OnPut(name, bytes, [&](const BackupInfo& info) {
    ++work_[backup::IsSentBack(info) ? "send-backs" : "backups"];
    NoteSnapshots(member);
    return member.snapshots.at(backup::SnapshotNumberOf(backup::NumberOfGlobalId(info.id())));
  });
}

void BackupRun::OnDelete(Member& member, const std::string& name) {
  Trace(member, "delete " + name);
  if (member.is_unconfirmed && !name.starts_with("damaged-")) {
    Violate(absl::StrCat("restored metadata deletes ", name, " before it is confirmed"));
  }
  for (const BackupLedger::Entry* entry : ledger_.OnDelete(name)) {
    ++work_["deletions"];
    const std::pair key(entry->info.series(), entry->info.id());
    const std::string subject = absl::StrCat(name, " of backup ", key.second, " is deleted");
    if (!entry->may_go) Violate(subject + ", which retention keeps");
    const bool was_uploaded_again = ledger_.Find(key.first, key.second) != entry;
    if (needs_before_step_.contains(key) && CurrentNeeds().contains(key) && !was_uploaded_again) {
      Violate(subject + ", which is needed");
    }
  }
}

void BackupRun::OnRevert(Member& member, const VolumeRevertRequest& revert) {
  const Volume volume = MetadataOf(*member.site).FindVolume(revert.name(), false).value();
  if (!member.volumes.contains(volume.global_id())) return;  // The bridge's own.
  NoteSnapshots(member);
  for (const auto& [id, job] : StateOf(member).jobs) {
    const auto item =
        std::ranges::find(job.items(), revert.to_snapshot(),
                          [](const BackupJob::Item& one) { return one.work().name(); });
    if (item == job.items().end() ||
        std::ranges::count(job.request().volumes(), volume.name()) == 0 ||
        member.written_after[volume.global_id()] >= id) {
      continue;
    }
    member.volumes[volume.global_id()] = ledger_.Find(item->series(), item->backup())->content;
    ++work_["failbacks"];
    return;
  }
  Violate(
      absl::StrCat("volume ", volume.name(), " is reverted by a job that was not created for it"));
}

void BackupRun::CheckRestores(Member& member) {
  for (const auto& [id, job] : StateOf(member).jobs) {
    const std::string& name = job.request().target().name();
    if (job.state() != BackupJob::DONE || member.restores.erase(name) == 0) continue;
    const Content& expected = ledger_.Find(job.items(0).series(), job.items(0).backup())->content;
    if (member.site->Read(name) != expected) Violate(name + " differs from its backup");
    member.volumes[member.site->admin().Find(name).value().volume().global_id()] = expected;
    ++work_["restores"];
  }
}

void BackupRun::CheckVolumes(Member& member) {
  for (const auto& [id, content] : member.volumes) {
    const std::string name = backup::ByGlobalId(id);
    const bool exists = member.site->admin().DetachByForce(name).ok();
    if (!violation_.empty() || (exists && member.site->Read(name) == content)) continue;
    Violate(absl::StrCat("a job has ", exists ? "changed" : "deleted", " volume ", name, " of the ",
                         member.name, " site"));
  }
}

// After each site has verified its own.
void BackupRun::CheckListed(bool is_healed) {
  backup::Repository repository = target_.Reader();
  backup::AllSeries all;
  if (const absl::Status status = repository.Scan(/*thorough=*/true, all); !status.ok()) {
    return Violate(absl::StrCat("the repository cannot be read: ", status.message()));
  }
  std::set<uint64_t> good;
  for (const auto& [name, series] : all) {
    for (const BackupInfo& info : series.index.backups()) {
      if (!backup::IsGood(info)) continue;
      good.insert(info.number());
      const absl::StatusOr<Content> content = RestoreContent(repository, info);
      if (content.ok() && *content == ledger_.Find(info)->content) continue;
      Violate(absl::StrCat("backup ", info.id(), " is listed as good, but does not restore equal: ",
                           content.status().message()));
    }
  }
  for (const BackupLedger::Entry& entry : ledger_.entries()) {
    // Changes can lose their origin if no hold could be written.
    if (!is_healed || !entry.was_listed || entry.may_go || backup::IsSentBack(entry.info)) continue;
    if (!good.contains(entry.info.number())) {
      Violate(absl::StrCat("backup ", entry.info.id(), " is not good although nothing is damaged"));
    }
  }
}

// The first site stands still meanwhile, as it does after a disaster.
bool BackupRun::FailOver(bool may_force) {
  first_.is_in_step = copy_.is_in_step = true;
  BackupJobCreateRequest request;
  request.set_kind(JobKind::FAIL_OVER);
  request.set_location(BackupSite::kLocation);
  BackupJob job = Finish(second_, request);
  const bool is_forced = job.state() != BackupJob::DONE && may_force;
  request.set_force(true);
  if (is_forced) job = Finish(second_, request);
  first_.is_in_step = copy_.is_in_step = false;
  const bool is_done = job.state() == BackupJob::DONE;
  if (!is_done && !may_force) Violate("the failover has failed: " + job.error());
  if (!is_done || !violation_.empty()) return false;
  ++work_[is_forced ? "forced-failovers" : "failovers"];
  backup::Repository repository = target_.Reader();
  std::set<std::string> damaged;  // as the second site has found them
  const BackupListAnswer list = second_.site->Call(BackupListRequest());
  for (const BackupInfo& info : list.backups()) {
    if (info.damaged()) damaged.insert(backup::UniqueIdOf(info));
  }
  for (const Volume& volume : second_.site->admin().Volumes().value_or(std::vector<Volume>())) {
    const std::string origin = TagValue(volume.tags(), backup::kOriginTag);
    if (origin.empty() || volume.name().size() != 1) continue;
    const Volume copy = second_.site->admin().Find(backup::ByGlobalId(origin)).value().volume();
    const std::string series = backup::SeriesOfTag(TagValue(copy.tags(), backup::kCopySeriesTag));
    const BackupLedger::Entry& got =
        *ledger_.Find(series, TagValue(copy.tags(), backup::kCopyIdTag));
    const bool is_new = second_.volumes.try_emplace(volume.global_id(), got.content).second;
    if (is_new && second_.site->Read(volume.name()) != got.content) {
      Violate(absl::StrCat("volume ", volume.name(),
                           " differs from the backup that it has failed over to"));
    }
    const backup::Series listed = repository.ReadSeries(series).value();
    bool is_newer = false;
    for (const BackupLedger::Entry& entry : ledger_.entries()) {
      const BackupInfo* info =
          entry.info.series() == series ? listed.Find(entry.info.id()) : nullptr;
      if (is_newer && !is_forced && entry.was_listed && info != nullptr && backup::IsGood(*info) &&
          !damaged.contains(backup::UniqueIdOf(*info))) {
        Violate(absl::StrCat("volume ", volume.name(), " has failed over to ", got.info.id(),
                             ", but the newest good backup is ", info->id()));
      }
      is_newer = is_newer || &entry == &got;
    }
  }
  return violation_.empty();
}

}  // namespace storpool::sim
