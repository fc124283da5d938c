#include "tests/sim/backup_run.h"

#include <algorithm>
#include <array>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/backup/repository/pack.h"
#include "lib/backup/state/jobs.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/merge_check.h"

namespace storpool::sim {
namespace {

using backup::JobKind;

constexpr int kActions = 150;
constexpr uint64_t kSmallBytes = 512 << 10;
constexpr Duration kInterval = Duration::Seconds(20);
constexpr char kFirstUuid[] = "aaaaaaaa-1";

BackupJobCreateRequest RequestOf(JobKind::Kind kind, const std::vector<std::string>& volumes = {}) {
  BackupJobCreateRequest request;
  request.set_kind(kind);
  request.set_location(BackupSite::kLocation);
  request.mutable_volumes()->Add(volumes.begin(), volumes.end());
  return request;
}

void Plant(BackupBug bug, bool is_second, BackupTarget::Tap& tap) {
  tap.hides = [bug](const std::string& prefix) {
    return (bug == BackupBug::kIgnoresHolds && prefix.starts_with("hold/")) ||
           (bug == BackupBug::kIgnoresOtherWriters && prefix.starts_with("writer/"));
  };
  if (bug == BackupBug::kForgetsDamagedBackups) {
    tap.on_index = [](backup::Index& index) { backup::EraseBackups(index, &BackupInfo::damaged); };
  }
  if (bug == BackupBug::kOrdersByTime && is_second) {
    tap.on_index = [](backup::Index& index) {
      for (BackupInfo& info : *index.mutable_backups()) info.set_order(info.created_seconds());
    };
  }
}

}  // namespace

BackupRun::BackupRun(uint64_t seed, BackupBug bug, bool is_verbose)
    : seed_(seed), bug_(bug), is_verbose_(is_verbose), random_(seed), target_(random_.Next()) {
  for (const char* fault :
       {"lost-objects", "unreadable-objects", "failed-requests", "late-writes", "full-target",
        "rollbacks", "cloned-cluster", "clock-jumps", "bridge-kills", "overlaps"}) {
    if (random_.OneIn(2, 5)) faults_.insert(fault);
  }
  if (seed % 4 == 1) faults_.insert("merges");
}

// It draws from the site's own numbers, so that it does the same for the copy.
void BackupRun::SetUpFirst(Member& member, Objects& objects) {
  member.site = std::make_unique<BackupSite>(seed_, kFirstUuid, objects);
  BackupSite& site = *member.site;
  for (const std::string name : {"a", "b", "c"}) {
    Content content = {name == "a" ? backup::kSpanBytes + kSmallBytes : kSmallBytes};
    const Volume volume = site.Create(name, content.size_bytes,
                                      {{"vc-policy", "often"}, {"nvm", name == "c" ? "8" : "7"}});
    site.Change(name, backup::Transfer::Op::kWrite, content);
    member.volumes[volume.global_id()] = content;
  }
  site.Submit(JobKind::BACKUP, {"a", "b"});
  NoteSnapshots(member);
  site.Work();
}

void BackupRun::SetSchedule(Member& member, uint32_t keep_last) {
  BackupScheduleChangeRequest request;
  BackupSchedule& schedule = *request.mutable_schedule();
  schedule.set_name("often");
  schedule.set_location(BackupSite::kLocation);
  schedule.set_interval_seconds(kInterval.nanos() / Duration::Seconds(1).nanos());
  schedule.mutable_retention()->set_last(keep_last);
  Trace(member, absl::StrCat("keepLast ", keep_last));
  ledger_.SetKeepLast(keep_last);
  member.site->Call(request);
}

void BackupRun::Connect(Member& member) {
  BackupTarget::Tap tap = {
      .on_put =
          [this, &member](auto& name, auto& bytes) {
            OnPut(member, name, bytes);
            // The copies of a cluster meet in the middle of a change.
            const bool may_meet = copy_.site != nullptr && &member != &second_ && member.is_in_step;
            if (may_meet && random_.OneIn(1, 2)) Step(&member == &first_ ? copy_ : first_);
          },
      .on_delete = [this, &member](const std::string& name) { OnDelete(member, name); }};
  Plant(bug_, &member == &second_, tap);
  BridgeSeams& seams = member.site->seams();
  seams.on_answer = [this, &member](const auto& request, google::protobuf::Message& answer) {
    if (const auto* revert = dynamic_cast<const VolumeRevertRequest*>(&request))
      OnRevert(member, *revert);
    auto* changes = dynamic_cast<ChangesAnswer*>(&answer);
    if (changes != nullptr && bug_ == BackupBug::kIgnoresRestores) changes->clear_position();
  };
  seams.before_step = [this] {
    if (copy_.site != nullptr && random_.OneIn(1, 200)) Step(first_.is_in_step ? copy_ : first_);
    if (Has("overlaps") && random_.OneIn(1, 30)) Step(first_.is_in_step ? second_ : first_);
  };
  target_.Connect(*member.site, std::move(tap));
}

void BackupRun::Step(Member& member) {
  if (member.site == nullptr || member.is_in_step || !violation_.empty()) return;
  const bool is_nested = first_.is_in_step || second_.is_in_step || copy_.is_in_step;
  if (is_nested) ++work_["overlaps"];
  if (!is_nested) needs_before_step_ = CurrentNeeds();
  member.is_in_step = true;
  const backup::State before = is_verbose_ ? StateOf(member) : backup::State();
  member.site->Step();
  if (is_verbose_) {
    const KeyValueChangeRequest change = backup::ChangeBetween(before, StateOf(member));
    for (const Tag& value : change.set()) Trace(member, value.name() + " " + value.value());
  }
  member.site->cluster().world().RunFor(Duration::Millis(250));
  member.is_in_step = false;
}

void BackupRun::PassTime(Duration time) {
  for (Member* member : {&first_, &second_, &copy_}) {
    if (member->site != nullptr) member->site->cluster().world().RunFor(time);
  }
}

void BackupRun::Write(Member& member) {
  if (member.site == nullptr || member.volumes.empty()) return;
  const std::string id = AnyOf(member.volumes).first;
  NoteSnapshots(member);
  member.written_after[id] = StateOf(member).last_job;
  // A bridge that metadata has forgotten may have left its lock.
  member.site->admin().DetachByForce(backup::ByGlobalId(id)).IgnoreError();
  using Op = backup::Transfer::Op;
  member.site->Change(backup::ByGlobalId(id), random_.OneIn(1, 5) ? Op::kZero : Op::kWrite,
                      member.volumes[id]);
  if (Has("merges")) ChangeAndRevert(member, id);
}

// It leaves the contents as they were, but in a deleted snapshot that the volume reads.
void BackupRun::ChangeAndRevert(Member& member, const std::string& id) {
  backup::Cluster& admin = member.site->admin();
  const std::string volume = backup::ByGlobalId(id);
  const auto snapshot = [&] {
    SnapshotCreateRequest request;
    request.add_volumes()->set_volume(volume);
    request.mutable_volumes(0)->set_name(absl::StrCat("step", ++steps_));
    EXPECT_EQ(admin.Call(request).status(), absl::OkStatus());
    return request.volumes(0).name();
  };
  const std::string before = snapshot();
  Content changed = member.volumes[id];
  member.site->Change(volume, backup::Transfer::Op::kWrite, changed);
  const std::string after = snapshot();
  VolumeRevertRequest revert;
  revert.set_name(volume);
  revert.set_to_snapshot(before);
  EXPECT_EQ(admin.Call(revert).status(), absl::OkStatus());
  for (const std::string& name : {before, after}) {
    VolumeDeleteRequest remove;
    remove.set_name(name);
    remove.set_snapshot(true);
    EXPECT_EQ(admin.Call(remove).status(), absl::OkStatus());
  }
  VolumeRebaseRequest rebase;
  rebase.set_name(volume);
  if (random_.OneIn(1, 3)) EXPECT_EQ(admin.Call(rebase).status(), absl::OkStatus());
}

void BackupRun::Command(Member& member) {
  BackupSite& site = *member.site;
  const BackupListAnswer list = site.Call(BackupListRequest());
  const std::string backup = list.backups().empty() ? "none" : AnyOf(list.backups()).id();
  const backup::State state = StateOf(member);
  const uint64_t choice = random_.Below(8);
  if (choice < 3 && names_ < 6) {
    const std::string name = absl::StrCat("restored", ++names_);
    member.restores.insert(name);
    site.Submit(JobKind::RESTORE, {}, backup, name);
  } else if (choice == 3) {
    site.Submit(JobKind::VERIFY, {});
  } else if (choice == 4 && !state.jobs.empty()) {
    const BackupJob& job = state.jobs.rbegin()->second;
    if (job.state() == BackupJob::DONE) return;
    BackupJobChangeRequest change;
    change.set_id(job.id());
    const bool retries = job.state() == BackupJob::FAILED && backup::IsDownload(job);
    change.set_what(retries ? BackupJobChangeRequest::RETRY : BackupJobChangeRequest::CANCEL);
    site.Call(change);
  } else if (choice == 5) {
    ledger_.AllowDeletion(backup);
    site.Submit(JobKind::DELETE, {}, backup);
  } else if (&member == &first_) {
    site.Submit(JobKind::BACKUP,
                choice == 6 ? std::vector<std::string>{"a", "b"} : std::vector<std::string>{"c"});
  }
}

void BackupRun::SendOrFailBack() {
  const auto names =
      random_.OneIn(1, 2) ? std::vector<std::string>{"a", "b"} : std::vector<std::string>{"c"};
  if (random_.OneIn(1, 3)) {
    first_.site->Submit(JobKind::FAIL_BACK, names);
  } else if (std::ranges::all_of(
                 names, [this](auto& name) { return second_.site->admin().Find(name).ok(); })) {
    second_.site->Submit(JobKind::SEND_BACK, names);
  }
}

void BackupRun::DamageOrHeal() {
  const bool loses = Has("lost-objects") && (!Has("unreadable-objects") || random_.OneIn(1, 2));
  if (!loses && !Has("unreadable-objects")) return;
  if (target_.damaged() >= 3 || random_.OneIn(1, 4)) {
    Trace(first_, "heal");
    return target_.Heal();
  }
  const std::vector<std::string> names =
      target_.Names(AnyOf(std::array{"pack/", "pack/", "manifest/", "index/"}));
  if (names.empty()) return;
  ++work_[loses ? "lost-objects" : "unreadable-objects"];
  const std::string& name = AnyOf(names);
  Trace(first_, (loses ? "lose " : "spoil ") + name);
  if (loses) return target_.Lose(name);
  using enum absl::StatusCode;
  const absl::StatusCode error = AnyOf(std::array{kUnavailable, kPermissionDenied, kDataLoss});
  target_.MakeUnreadable(name, error);
}

void BackupRun::RollBack(Member& member) {
  BackupSite& site = *member.site;
  if (!std::exchange(member.has_image, !member.has_image))
    return site.cluster().metadata().TakeImage();
  NoteSnapshots(member);
  const auto restores = [&] {
    return backup::RestoresBefore(site.cluster().metadata().leader().state().version());
  };
  const uint64_t before = restores();
  site.Create(absl::StrCat("evidence", before), kSmallBytes);  // Nodes are ahead of the image.
  site.cluster().world().RunFor(Duration::Seconds(3));
  site.RollBack();
  if (restores() == before) Violate("the rollback was not noticed");
  member.is_unconfirmed = true;
  member.written_after.clear();
  ++work_["rollbacks"];
}

void BackupRun::Resume(Member& member) {
  if (!StateOf(member).locations.at(BackupSite::kLocation).paused()) return;
  Trace(member, "resume");
  member.site->ResumeLocation();
  member.is_unconfirmed = false;
  was_resumed_ = was_resumed_ || &member == &first_;
}

void BackupRun::Fault() {
  Member& member = random_.OneIn(2, 3) ? first_ : second_;
  const std::string fault =
      AnyOf(std::array{"failed-requests", "late-writes", "full-target", "rollbacks", "rollbacks",
                       "clock-jumps", "bridge-kills"});
  if (!Has(fault)) return;
  Trace(member, fault);
  if (fault == "rollbacks") return RollBack(member);
  if (fault == "late-writes") {
    work_[fault] += static_cast<int>(target_.LandLateWrites());
    return target_.SetFailures(15, /*late_writes=*/true);
  }
  ++work_[fault];
  if (fault == "failed-requests") target_.SetFailures(random_.Below(3) * 30, Has("late-writes"));
  if (fault == "full-target") target_.SetFull(random_.OneIn(1, 2));
  if (fault == "full-target" && random_.OneIn(1, 3)) SetSchedule(first_, 1);
  if (fault == "bridge-kills") member.site->RestartBridge();
  if (fault == "clock-jumps") {
    member.site->cluster().world().SetWallClockError(AnyOf(std::array{0, 0, 7200, 7200, -90000}));
  }
}

void BackupRun::Act() {
  const uint64_t choice = random_.Below(100);
  Member& member = random_.OneIn(2, 3) ? first_ : second_;
  if (choice < 40) {
    Member& runner = copy_.site != nullptr && random_.OneIn(1, 4) ? copy_ : member;
    for (uint64_t steps = 1 + random_.Below(8); steps > 0; --steps) Step(runner);
    CheckRestores(member);
  } else if (choice < 52) {
    Write(random_.OneIn(1, 4) && copy_.site != nullptr ? copy_ : member);
  } else if (choice < 62) {
    PassTime(Duration::Seconds(static_cast<int64_t>(1 + random_.Below(20))));
  } else if (choice < 71) {
    Command(member);
  } else if (choice < 75) {
    SendOrFailBack();
  } else if (choice < 77) {
    FailOver(/*may_force=*/true);
  } else if (choice < 81) {
    Resume(member);
  } else if (choice < 87) {
    DamageOrHeal();
  } else {
    Fault();
  }
}

BackupJob BackupRun::Finish(Member& member, const BackupJobCreateRequest& request) {
  BackupJob job = member.site->Call(request).job();
  for (int steps = 0; backup::IsActive(job) && violation_.empty(); ++steps) {
    // A job that is retried waits for up to five minutes.
    if (steps > 3000) Violate("a job does not end: " + job.ShortDebugString());
    Step(member);
    job = StateOf(member).jobs.at(job.id());
  }
  return job;
}

void BackupRun::Settle(Member& member) {
  for (int steps = 0, quiet = 0; quiet < 3 && violation_.empty(); ++steps) {
    Resume(member);
    Step(member);
    ++quiet;
    for (const auto& [id, job] : StateOf(member).jobs) {
      if (!backup::IsActive(job)) continue;
      quiet = 0;
      if (steps > 1000) Violate("a job does not end: " + job.ShortDebugString());
      if (job.error().empty()) continue;
      BackupJobChangeRequest change;
      change.set_id(id);
      change.set_what(BackupJobChangeRequest::RETRY);
      member.site->Call(change);
      // A job that waits for an upload that has stalled ends only after a time.
      member.site->cluster().world().RunFor(Duration::Seconds(steps < 20 ? 0 : 30));
    }
  }
  CheckRestores(member);
}

void BackupRun::End() {
  target_.SetFailures(0, false);
  target_.SetFull(false);
  work_["late-writes"] += static_cast<int>(target_.LandLateWrites());
  copy_.site.reset();
  first_.site->cluster().world().SetWallClockError(0);
  BackupScheduleChangeRequest remove;
  remove.mutable_schedule()->set_name("often");
  remove.set_remove(true);
  first_.site->Call(remove);
  BackupJobCreateRequest verify = RequestOf(JobKind::VERIFY);
  verify.set_read_data(true);
  for (const bool is_healed : {false, true}) {
    if (is_healed) target_.Heal();
    for (Member* member : {&first_, &second_}) {
      Finish(*member, RequestOf(JobKind::REFRESH));
      Settle(*member);
      Finish(*member, verify);
    }
    CheckListed(is_healed);
  }
  // Without faults, all of it works at the first attempt.
  const auto expect_done = [&](Member& member, JobKind::Kind kind) {
    const BackupJob job = Finish(member, RequestOf(kind, {"a", "b", "c"}));
    if (job.state() != BackupJob::DONE) Violate("a job has failed: " + job.ShortDebugString());
  };
  expect_done(first_, JobKind::BACKUP);
  if (!FailOver(/*may_force=*/false)) return;
  for (int i = 0; i < 3; ++i) Write(second_);
  expect_done(second_, JobKind::SEND_BACK);
  expect_done(first_, JobKind::BACKUP);
  expect_done(first_, JobKind::FAIL_BACK);
  for (const char* name : {"a", "b", "c"}) {
    if (!violation_.empty() || first_.site->Read(name) == second_.site->Read(name)) continue;
    Violate(absl::StrCat("the sites differ in volume ", name, " after a failback"));
  }
  for (Member* member : {&first_, &second_}) {
    if (Has("merges")) {
      Cluster& cluster = member->site->cluster();
      const absl::Status rested = AwaitMerges(cluster, Duration::Seconds(300));
      if (!rested.ok()) Violate(std::string(rested.message()));
      work_["merged-kib"] += static_cast<int>(cluster.site().ledger.inherited_bytes() >> 10);
    }
    CheckVolumes(*member);
  }
}

std::string BackupRun::Run() {
  SetUpFirst(first_, target_.objects());
  if (Has("cloned-cluster")) {
    SetUpFirst(copy_, copys_past_);
    copy_.site->BecomeCopy(target_.objects());
    ++work_["cloned-cluster"];
  }
  for (const char* kind : {backup::kManifests, backup::kIndexes}) {
    for (const std::string& name : target_.Names(kind))
      OnPut(first_, name, target_.objects()[name]);
  }
  second_.site = std::make_unique<BackupSite>(seed_ + 1, "bbbbbbbb-2", target_.objects());
  BackupLocationChangeRequest follow;
  follow.set_name(BackupSite::kLocation);
  follow.set_follow(true);
  second_.site->Call(follow);
  const auto keep_last = static_cast<uint32_t>(AnyOf(std::array{1, 2, 3, 100}));
  Trace(first_, "faults " + absl::StrJoin(faults_, ", "));
  for (Member* member : {&first_, &second_, &copy_}) {
    if (member->site == nullptr) continue;
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(model::kMergesLevel);
    if (Has("merges")) EXPECT_TRUE(member->site->cluster().metadata().Do(raise).ok());
    Connect(*member);
    if (member != &second_) SetSchedule(*member, keep_last);
    Write(*member);
  }
  if (copy_.site != nullptr && random_.OneIn(1, 2)) {
    // Both are about to upload, as when their schedules start in the same second.
    for (Member* member : {&first_, &copy_}) {
      member->site->Change("a", backup::Transfer::Op::kWrite, member->volumes.begin()->second);
      member->site->Submit(JobKind::BACKUP, {"a", "b"});
      member->site->cluster().world().RunFor(Duration::Seconds(10));
    }
    Step(first_);
  }
  for (int action = 0; action < kActions && violation_.empty(); ++action) Act();
  if (violation_.empty()) End();
  return violation_;
}

}  // namespace storpool::sim
