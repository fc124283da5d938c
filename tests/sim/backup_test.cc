// The bridge is killed, paused or doubled before each of its steps, on a cluster that ages from one
// run to the next. BACKUP_STRIDE=N tries only every Nth step; BACKUP_SEED chooses other changes.
#include <gmock/gmock.h>

#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "lib/backup/repository/pack.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "tests/sim/backup_site.h"

namespace storpool::sim {
namespace {

using backup::JobKind;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using Op = backup::Transfer::Op;

constexpr uint64_t kFullSize = backup::kSpanBytes + (512 << 10);

int Setting(const char* name) {
  const char* const text = std::getenv(name);
  return text == nullptr ? 1 : static_cast<int>(std::strtol(text, nullptr, 10));
}

class BackupTest : public testing::TestWithParam<BridgeFault> {
 protected:
  BackupTest() { Create("a"); }

  void Create(const std::string& name) { site_.Create(name, kFullSize, {{"nvm", "7"}}); }

  // Repeats it while earlier work, such as a merge, makes the volume busy.
  template <class Request>
  void Command(BackupSite& site, const Request& request) {
    absl::Status status;
    for (int attempt = 0; attempt < 200; ++attempt) {
      status = site.admin().Call(request).status();
      if (!absl::IsFailedPrecondition(status)) break;
      site.cluster().world().RunFor(Duration::Millis(250));
    }
    EXPECT_EQ(status, absl::OkStatus()) << request.ShortDebugString();
  }

  void Resize(BackupSite& site, uint64_t size_bytes, Content& content) {
    VolumeUpdateRequest update;
    update.set_name("a");
    update.set_size_bytes(content.size_bytes = size_bytes);
    update.set_shrink_ok(true);
    Command(site, update);
    content.blocks.erase(content.blocks.lower_bound(size_bytes), content.blocks.end());
  }

  // Each call does the next of: trim, shrink, grow, revert, move, nothing; and writes.
  void ChangeVolume() {
    const int turn = turns_++ % 6;
    if (turn == 0) {
      // Until killed bridges have lost their leases, their snapshots keep old lineages alive.
      if (turns_ > 1) site_.cluster().world().RunFor(Duration::Seconds(31));
      SnapshotCreateRequest take;
      take.add_volumes()->set_volume("a");
      mark_ = site_.admin().Call(take).value().snapshots(0).snapshot();
      content_at_mark_ = content_;
      site_.Change("a", Op::kZero, content_);
    }
    if (turn == 1)
      Resize(site_, kFullSize - (1 + site_.random().Below(250)) * kBlockBytes, content_);
    if (turn == 2) Resize(site_, kFullSize, content_);
    if (turn == 3) {
      VolumeRevertRequest revert;
      revert.set_name("a");
      revert.set_to_snapshot(mark_);
      Command(site_, revert);
      content_ = content_at_mark_;
      EXPECT_EQ(site_.admin().Delete(site_.admin().Find(mark_).value().volume()), absl::OkStatus());
    }
    if (turn == 4) {
      VolumeUpdateRequest move;
      move.set_name("a");
      move.set_template_name(turns_ % 12 < 6 ? "u" : "t");
      Command(site_, move);
    }
    site_.Change("a", Op::kWrite, content_);
  }

  // Backs "a" up, and keeps three backups.
  void SubmitBackup() {
    order_.push_back(site_.Submit(JobKind::BACKUP, {"a"}).items(0).backup());
    expected_[order_.back()] = content_;
    if (order_.size() <= 3) return;
    site_.Submit(JobKind::DELETE, {}, order_.front());
    expected_.erase(order_.front());
    order_.pop_front();
  }

  size_t CountObjects(const std::string& prefix) const {
    return std::ranges::count_if(objects_,
                                 [&](auto& one) { return one.first.starts_with(prefix); });
  }

  static void ExpectDone(BackupSite& site, const BackupJob& job) {
    EXPECT_EQ(backup::OutcomeOf(site.JobNow(job)), absl::OkStatus());
  }

  // Calls `run` for each step, until it has returned false so often in a row.
  static void ForEachStep(int quiet_runs, const std::function<bool(int step)>& run) {
    const int stride = Setting("BACKUP_STRIDE");
    int step = 1;
    for (int quiet = 0; quiet < quiet_runs && !HasFailure(); step += stride) {
      SCOPED_TRACE(absl::StrCat("step ", step));
      quiet = run(step) ? 0 : quiet + 1;
    }
    EXPECT_GT(step, 20);
    RecordProperty("steps", step);
  }

  Objects objects_;
  BackupSite site_{static_cast<uint64_t>(Setting("BACKUP_SEED")), "aaaaaaaa-1", objects_};
  Content content_ = {kFullSize}, content_at_mark_;
  std::string mark_;
  int turns_ = 0;
  std::deque<std::string> order_;
  std::map<std::string, Content> expected_;
};

TEST_P(BackupTest, EachListedBackupEqualsItsSnapshot) {
  const auto submit = [this] {
    ChangeVolume();
    SubmitBackup();
  };
  ForEachStep(3, [&](int step) {
    submit();
    const bool has_struck = site_.WorkWithFault(GetParam(), step, submit);
    EXPECT_EQ(site_.RestoreAll(), expected_);
    EXPECT_EQ(site_.Call(BackupListRequest()).backups_size(), std::ssize(expected_));
    return has_struck;
  });
  // Once the leases of former bridges have ended, nothing is left in the cluster or the repository.
  site_.cluster().world().RunFor(Duration::Seconds(60));
  site_.Work();
  for (const auto& [id, content] : expected_) site_.Submit(JobKind::DELETE, {}, id);
  site_.Work();
  EXPECT_EQ(objects_.size(), 2u) << "only an empty index and a claim stay";
  for (const Volume& snapshot : site_.Snapshots()) {
    EXPECT_EQ(backup::TagValue(snapshot.tags(), backup::kUploadTag), "") << snapshot.name();
  }
}

TEST_P(BackupTest, ARestoredVolumeEqualsItsBackup) {
  for (int i = 0; i < 3; ++i) {
    ChangeVolume();
    SubmitBackup();
    site_.Work();
  }
  ForEachStep(1, [&](int step) {
    const BackupJob job = site_.Submit(JobKind::RESTORE, {}, order_.back(), "restored");
    Content content = content_;
    // A former bridge must not write to it any more once it is in use.
    const bool has_struck = site_.WorkWithFault(
        GetParam(), step, [&] { site_.Change("restored", Op::kWrite, content); });
    ExpectDone(site_, job);
    EXPECT_EQ(site_.Read("restored"), content);
    EXPECT_EQ(site_.admin().Delete(site_.admin().Find("restored").value().volume()),
              absl::OkStatus());
    return has_struck;
  });
  site_.cluster().world().RunFor(Duration::Seconds(60));
  site_.Work();
  EXPECT_EQ(site_.admin().Volumes().value().size(), 2u) << "v and a";
}

TEST_P(BackupTest, ASecondSiteFailsOverAndBack) {
  BackupSite second(2, "bbbbbbbb-2", objects_);
  ForEachStep(1, [&](int step) {
    ChangeVolume();
    SubmitBackup();
    site_.Work();
    const BackupJob fail_over = second.Submit(JobKind::FAIL_OVER, {"a"});
    bool has_struck = second.WorkWithFault(GetParam(), step);
    ExpectDone(second, fail_over);
    Content stale = content_;
    EXPECT_EQ(second.Read("a"), content_);
    second.Change("a", Op::kZero, content_);
    second.Change("a", Op::kWrite, content_);
    site_.Change("a", Op::kWrite, stale);
    const BackupJob send_back = second.Submit(JobKind::SEND_BACK, {"a"});
    has_struck = second.WorkWithFault(GetParam(), step) || has_struck;
    ExpectDone(second, send_back);
    const BackupJob fail_back = site_.Submit(JobKind::FAIL_BACK, {"a"});
    has_struck = site_.WorkWithFault(GetParam(), step) || has_struck;
    ExpectDone(site_, fail_back);
    EXPECT_EQ(site_.Read("a"), content_);
    std::vector<Content> kept;
    for (const Volume& snapshot : site_.Snapshots()) {
      if (backup::TagValue(snapshot.tags(), "before-failback").empty()) continue;
      kept.push_back(site_.Read(snapshot.name()));
      EXPECT_EQ(site_.admin().Delete(snapshot), absl::OkStatus());
    }
    EXPECT_THAT(kept, testing::Contains(stale));
    EXPECT_EQ(second.admin().Delete(second.admin().Find("a").value().volume()), absl::OkStatus());
    return has_struck;
  });
}

INSTANTIATE_TEST_SUITE_P(Faults, BackupTest,
                         testing::Values(BridgeFault::kKill, BridgeFault::kPause,
                                         BridgeFault::kDouble));

TEST_F(BackupTest, TheNextBackupDoesNotDependOnDamagedObjects) {
  for (const char* kind : {"pack/", "manifest/", "index/"}) {
    for (const bool is_missing : {false, true}) {
      SCOPED_TRACE(absl::StrCat(kind, is_missing ? " missing" : " damaged"));
      site_.Change("a", Op::kWrite, content_);
      const std::string first = site_.Submit(JobKind::BACKUP, {"a"}).items(0).backup();
      site_.Work();
      const auto object = objects_.lower_bound(kind);
      const std::string name = object->first;
      object->second[object->second.size() / 2] ^= 1;
      if (is_missing) objects_.erase(object);
      const BackupJob verify = site_.Submit(JobKind::VERIFY, {});
      site_.Work();
      EXPECT_THAT(site_.JobNow(verify).error(), HasSubstr(name.substr(0, name.rfind('/'))));
      if (kind[0] != 'i') {
        EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-damaged"));
        const BackupJob restore = site_.Submit(JobKind::RESTORE, {}, first, "restored");
        site_.Work();
        EXPECT_THAT(site_.JobNow(restore).error(), HasSubstr(name));
        EXPECT_EQ(site_.admin().Volumes().value().size(), 2u) << "v and a";
      }
      const std::string next = site_.Submit(JobKind::BACKUP, {"a"}).items(0).backup();
      site_.Work();
      EXPECT_EQ(site_.RestoreAll()[next], content_);
      for (const std::string& id : {first, next}) site_.Submit(JobKind::DELETE, {}, id);
      site_.Work();
      EXPECT_EQ(objects_.size(), 2u);
    }
  }
}

TEST_F(BackupTest, SchedulesKeepWhatRetentionSaysAndReportWhatIsOverdue) {
  Create("b");
  for (const char* location : {BackupSite::kLocation, ""}) {
    BackupScheduleChangeRequest request;
    BackupSchedule& schedule = *request.mutable_schedule();
    schedule.set_name(absl::StrCat("to-", location));
    schedule.set_location(location);
    schedule.set_interval_seconds(10);
    schedule.mutable_retention()->set_last(2);
    schedule.add_tags()->set_name("nvm");
    site_.Call(request);
  }
  for (int interval = 0; interval < 5; ++interval) {
    site_.cluster().world().RunFor(Duration::Seconds(10));
    site_.Change("a", Op::kWrite, content_);
    site_.Work();
  }
  const BackupListAnswer list = site_.Call(BackupListRequest());
  ASSERT_EQ(list.backups_size(), 4);
  EXPECT_EQ(list.backups(1).group(), list.backups(3).group());
  EXPECT_EQ(site_.RestoreAll()[list.backups(1).id()], content_);
  EXPECT_EQ(CountObjects("manifest/"), 4u);
  EXPECT_EQ(site_.Snapshots().size(), 2u * (2 + 1)) << "with the bases of backups";
  EXPECT_THAT(site_.FindingKinds(), IsEmpty());
  site_.cluster().world().RunFor(Duration::Seconds(35));
  EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-overdue", "backup-overdue"));
  site_.Work();
  EXPECT_THAT(site_.FindingKinds(), IsEmpty());
}

TEST_F(BackupTest, RetentionKeepsWhatAFailbackNeeds) {
  BackupScheduleChangeRequest request;
  BackupSchedule& schedule = *request.mutable_schedule();
  schedule.set_name("often");
  schedule.set_location(BackupSite::kLocation);
  schedule.set_interval_seconds(35);
  schedule.mutable_retention()->set_last(1);
  schedule.add_tags()->set_name("nvm");
  site_.Change("a", Op::kWrite, content_);
  site_.Call(request);
  site_.Work();
  BackupSite second(2, "bbbbbbbb-2", objects_);
  second.Submit(JobKind::FAIL_OVER, {});
  second.Work();
  Content stale = content_;
  second.Change("a", Op::kWrite, content_);
  second.Submit(JobKind::SEND_BACK, {"a"});
  second.Work();
  for (int interval = 0; interval < 2; ++interval) {
    site_.Change("a", Op::kWrite, stale);
    site_.cluster().world().RunFor(Duration::Seconds(35));
    site_.Work();
  }
  EXPECT_EQ(site_.RestoreAll().size(), 2u);
  const BackupJob fail_back = site_.Submit(JobKind::FAIL_BACK, {"a"});
  site_.Work();
  ExpectDone(site_, fail_back);
  EXPECT_EQ(site_.Read("a"), content_);
}

TEST_F(BackupTest, MetadataThatHasForgottenBackupsChangesNothingUntilResumed) {
  SubmitBackup();
  site_.Work();
  ASSERT_EQ(site_.admin().Reload(), absl::OkStatus());
  const backup::State old = site_.admin().state();
  SubmitBackup();
  site_.Work();
  ASSERT_EQ(site_.admin().Reload(), absl::OkStatus());
  Command(site_, backup::ChangeBetween(site_.admin().state(), old));
  const Objects before = objects_;
  const BackupJob job = site_.Submit(JobKind::DELETE, {}, order_.front());
  site_.Work();
  EXPECT_THAT(site_.JobNow(job).error(), HasSubstr("is paused"));
  EXPECT_EQ(objects_, before);
  EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-paused"));
  site_.ResumeLocation();
  SubmitBackup();
  site_.Work();
  EXPECT_EQ(site_.RestoreAll(), expected_);
}

TEST(RetentionTest, KeepsTheNewestOfEachPeriod) {
  constexpr int64_t kDay = 86400, kFirst = 19723 * kDay;  // Monday, 1 January 2024
  std::vector<int64_t> times;
  for (int64_t time = kFirst; time < kFirst + 70 * kDay; time += 1800) times.push_back(time);
  const auto hours_kept = [&](void (BackupRetention::*set)(uint32_t), uint32_t count) {
    BackupRetention retention;
    (retention.*set)(count);
    const std::vector<bool> kept = backup::Retained(retention, times);
    std::vector<double> hours;  // before the end
    for (size_t i = 0; i < times.size(); ++i) {
      if (kept[i]) hours.push_back(static_cast<double>(times.back() - times[i]) / 3600);
    }
    return hours;
  };
  EXPECT_THAT(hours_kept(&BackupRetention::set_last, 3), ElementsAre(1, 0.5, 0));
  EXPECT_THAT(hours_kept(&BackupRetention::set_hourly, 3), ElementsAre(2, 1, 0));
  EXPECT_THAT(hours_kept(&BackupRetention::set_daily, 2), ElementsAre(24, 0));
  EXPECT_THAT(hours_kept(&BackupRetention::set_weekly, 2), ElementsAre(7 * 24, 0));
  EXPECT_THAT(hours_kept(&BackupRetention::set_monthly, 9), ElementsAre(39 * 24, 10 * 24, 0));
}

}  // namespace
}  // namespace storpool::sim
