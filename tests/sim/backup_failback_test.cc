// A failback without force never applies older changes than the last `site sendBack` that the
// second site has acknowledged without a warning.
#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "tests/sim/backup_scene.h"

namespace storpool::sim {
namespace {

class BackupFailBackTest : public BackupScene {
 protected:
  using Kind = backup::JobKind;

  // The second site has sent back "a" once.
  BackupFailBackTest() {
    target_.Connect(second_, {});
    BackUp(site_);
    Run(second_, "kind: FAIL_OVER");
    SendBack();
    second_.Work();
  }

  BackupJob SendBack(uint64_t size_bytes = kBytes) {
    sent_.push_back(Write(second_, "a", 0, size_bytes));
    return second_.Submit(Kind::SEND_BACK, {"a"});
  }
  static void Change(BackupSite& site, const BackupJob& job, const std::string& what) {
    site.Call(Parsed<BackupJobChangeRequest>(absl::StrCat("id: ", job.id(), " what: ", what)));
  }
  void CancelASendBack() {
    const BackupJob job = SendBack();
    second_.Step();
    Change(second_, job, "CANCEL");
    second_.Work();
  }
  void FailOverAgain() {
    Do<VolumeDeleteRequest>(second_, "name: 'a'");
    Run(second_, "kind: FAIL_OVER");
  }
  bool Warns() { return std::ranges::count(second_.FindingKinds(), "backup-unmarked") > 0; }
  std::string FailBack() { return Try(site_, "kind: FAIL_BACK volumes: 'a'"); }
  BackupJob BeginFailBack() { return Begin(site_, "kind: FAIL_BACK volumes: 'a'"); }
  void ExpectRefusal(const std::string& outcome) {
    EXPECT_THAT(outcome, testing::HasSubstr("was cancelled"));
    EXPECT_TRUE(Read(site_, "a") == std::string(kBytes, '\0'));
  }

  BackupSite second_{2, "bbbbbbbb-2", target_.objects()};
  std::vector<std::string> sent_;  // the content at each `site sendBack`
};

TEST_F(BackupFailBackTest, ACancelledSendBackOfAnotherFailoverCounts) {
  FailOverAgain();
  CancelASendBack();
  ExpectRefusal(FailBack());
  Do<VolumeDeleteRequest>(second_, "name: 'a'");
  Pass(second_);
  ExpectRefusal(FailBack());
  Run(second_, "kind: DELETE backup: '" + Ids(second_).back() + "'");
  Pass(second_);
  EXPECT_THAT(target_.Names("send/"), testing::IsEmpty());
}

TEST_F(BackupFailBackTest, DeletedChangesDoNotUncoverThoseOfAnEarlierFailover) {
  FailOverAgain();
  const BackupJob job = SendBack();
  second_.Work();
  Run(second_, "kind: DELETE backup: '" + job.items(0).backup() + "'");
  ExpectRefusal(FailBack());
}

TEST_F(BackupFailBackTest, ChangesThatArriveDuringTheDownloadAreTaken) {
  const BackupJob job = BeginFailBack();
  SendBack();
  second_.Work();
  site_.Work();
  EXPECT_EQ(site_.JobNow(job).state(), BackupJob::DONE);
  EXPECT_TRUE(Read(site_, "a") == sent_.back());
}

TEST_F(BackupFailBackTest, ACancellationDuringTheDownloadCountsAlsoForARetry) {
  const BackupJob job = BeginFailBack();
  CancelASendBack();
  site_.Work();
  ASSERT_EQ(site_.JobNow(job).state(), BackupJob::FAILED);
  Change(site_, job, "RETRY");
  site_.Work();
  ExpectRefusal(site_.JobNow(job).error());
}

TEST_F(BackupFailBackTest, ForceSaysWhatItPassesOverDuringTheDownload) {
  const BackupJob job = Begin(site_, "kind: FAIL_BACK volumes: 'a' force: true");
  CancelASendBack();
  site_.Work();
  EXPECT_THAT(site_.JobNow(job).results(), testing::Contains(testing::HasSubstr("passed over")));
  EXPECT_TRUE(Read(site_, "a") == sent_.front());
}

TEST_F(BackupFailBackTest, ASendBackThatNoBridgeHasSeenCounts) {
  Change(second_, SendBack(), "CANCEL");
  EXPECT_TRUE(Warns());
  second_.Step();
  EXPECT_FALSE(Warns());
  ExpectRefusal(FailBack());
}

TEST_F(BackupFailBackTest, ASendBackAtAPausedLocationCounts) {
  second_.cluster().metadata().TakeImage();
  SendBack();
  second_.Work();
  second_.RollBack();
  ASSERT_THAT(second_.FindingKinds(), testing::Contains("backup-paused"));
  SendBack();
  second_.Work();
  EXPECT_FALSE(Warns());
  ExpectRefusal(FailBack());
}

TEST_F(BackupFailBackTest, TheSecondSiteWarnsUntilItCanWriteTheMark) {
  target_.SetDown(true);
  const BackupJob job = SendBack();
  second_.Step();
  const std::string id = absl::StrCat("id: ", job.id());
  EXPECT_THAT(second_.Call(Parsed<BackupJobInfoRequest>(id)).warning(),
              testing::HasSubstr("would apply older changes"));
  EXPECT_THAT(second_.Call(Parsed<BackupJobChangeRequest>(id + " what: CANCEL")).warning(),
              testing::HasSubstr("would apply older changes"));
  Pass(second_);
  EXPECT_TRUE(Warns());
  target_.SetDown(false);
  Pass(second_, 2);
  EXPECT_FALSE(Warns());
  ExpectRefusal(FailBack());
}

TEST_F(BackupFailBackTest, APlanSaysThatItWouldWait) {
  SendBack();
  second_.Step();
  EXPECT_THAT(Try(site_, "kind: PLAN_FAIL_BACK volumes: 'a'"),
              testing::StartsWith("OK would wait"));
}

TEST_F(BackupFailBackTest, AFailoverToTheSameBackupMakesEarlierChangesOutdated) {
  FailOverAgain();
  EXPECT_THAT(FailBack(), testing::HasSubstr("from before its last failover"));
  Do<VolumeDeleteRequest>(second_, "name: 'a'");
  Pass(second_);
  EXPECT_THAT(FailBack(), testing::StartsWith("OK"));
}

TEST_F(BackupFailBackTest, SoDoesAFailoverOfTheVolumeThatAFailbackHasCreated) {
  Do<VolumeDeleteRequest>(site_, "name: 'a'");
  ASSERT_THAT(FailBack(), testing::HasSubstr("the new volume a"));
  SendBack();
  second_.Work();
  const std::string later = Write(site_, "a");
  BackUp(site_);
  FailOverAgain();
  EXPECT_THAT(FailBack(), testing::HasSubstr("from before its last failover"));
  EXPECT_TRUE(Read(site_, "a") == later);
}

TEST_F(BackupFailBackTest, ForceTakesTheLastSendBackAlsoIfItIsOfAnEarlierFailover) {
  Write(site_, "a");
  BackUp(site_);
  Do<VolumeUpdateRequest>(second_, "name: 'a' rename: 'real'");
  Run(second_, "kind: FAIL_OVER");
  SendBack();
  second_.Work();
  Run(second_, "kind: SEND_BACK volumes: 'real'");
  EXPECT_THAT(FailBack(), testing::HasSubstr("from before its last failover"));
  Run(site_, "kind: FAIL_BACK volumes: 'a' force: true");
  EXPECT_TRUE(Read(site_, "a") == sent_.front());
}

TEST_F(BackupFailBackTest, TheNextFailoverHasWhatWasSentBack) {
  for (const bool has_schedule : {false, true}) {
    if (has_schedule) SetSchedule(/*keep_last=*/3);
    site_.Work();  // The schedule backs up the outdated volume.
    SendBack();
    second_.Work();
    ASSERT_THAT(FailBack(), testing::HasSubstr("a backup follows"));
    site_.Work();
    FailOverAgain();
    EXPECT_TRUE(Read(second_, "a") == sent_.back()) << has_schedule;
  }
}

TEST_F(BackupFailBackTest, VolumesThatWereBackedUpApartStayApart) {
  site_.Create("b", kBytes, {});
  BackUp(site_, "b");
  Run(second_, "kind: FAIL_OVER volumes: 'b'");
  Run(second_, "kind: SEND_BACK volumes: 'a' volumes: 'b'");
  Run(site_, "kind: FAIL_BACK volumes: 'a' volumes: 'b'");
  Pass(site_);
  EXPECT_THAT(Try(second_, "kind: PLAN_FAIL_OVER volumes: 'b'"),
              testing::AllOf(testing::HasSubstr("would be renamed"),
                             testing::Not(testing::HasSubstr("volume a"))));
}

TEST_F(BackupFailBackTest, AGroupStaysOneAlsoIfItsVolumesAreCreatedOneByOne) {
  site_.Create("b", kBytes, {});
  for (const bool are_lost : {false, true}) {
    Run(site_, "kind: BACKUP volumes: 'a' volumes: 'b'");
    Run(second_, "kind: FAIL_OVER volumes: 'a'");
    Run(second_, "kind: SEND_BACK volumes: 'a' volumes: 'b'");
    for (const std::string name : {"a", "b"}) {
      if (are_lost) Do<VolumeDeleteRequest>(site_, "name: '" + name + "'");
    }
    for (const std::string name : {"a", "b"}) {
      Run(site_, "kind: FAIL_BACK volumes: '" + name + "'");
      Pass(site_);
    }
    EXPECT_THAT(Try(second_, "kind: PLAN_FAIL_OVER volumes: 'a'"),
                testing::AllOf(testing::HasSubstr("volume b would be renamed"),
                               testing::Not(testing::HasSubstr("newer backups"))))
        << are_lost;
  }
}

TEST_F(BackupFailBackTest, AVolumeWithoutRoomForItsTagsIsNotChanged) {
  std::string tags;
  for (int i = 0; i < 253; ++i) absl::StrAppend(&tags, " tags { name: 't", i, "' value: 'x' }");
  Do<VolumeUpdateRequest>(site_, "name: 'a'" + tags);
  EXPECT_THAT(FailBack(), testing::HasSubstr("remove some first"));
  EXPECT_TRUE(Read(site_, "a") == std::string(kBytes, '\0'));
}

TEST_F(BackupFailBackTest, TheBackupAfterAFailBackWaitsForAPausedLocation) {
  site_.cluster().metadata().TakeImage();
  BackUp(site_);
  site_.RollBack();
  ASSERT_THAT(site_.FindingKinds(), testing::Contains("backup-paused"));
  ASSERT_THAT(FailBack(), testing::StartsWith("OK"));
  site_.RestartBridge();
  site_.ResumeLocation();
  Pass(site_);
  FailOverAgain();
  EXPECT_TRUE(Read(second_, "a") == sent_.back());
}

TEST_F(BackupFailBackTest, OfTwoVolumesInOneSendBackThatOfTheLaterFailoverCounts) {
  Do<VolumeUpdateRequest>(second_, "name: 'a' rename: 'drill'");
  Run(second_, "kind: FAIL_OVER");
  for (const char* volumes : {"volumes: 'a' volumes: 'drill'", "volumes: 'drill' volumes: 'a'"}) {
    const std::string real = Write(second_, "a");
    Run(second_, absl::StrCat("kind: SEND_BACK ", volumes));
    EXPECT_THAT(FailBack(), testing::StartsWith("OK"));
    EXPECT_TRUE(Read(site_, "a") == real);
  }
  Run(second_, "kind: SEND_BACK volumes: 'drill'");
  EXPECT_THAT(FailBack(), testing::HasSubstr("from before its last failover"));
}

TEST_F(BackupFailBackTest, AFailoverThatCannotBeMarkedWarns) {
  Do<VolumeDeleteRequest>(second_, "name: 'a'");
  target_.SetDown(true);
  EXPECT_THAT(Try(second_, "kind: FAIL_OVER force: true"), testing::HasSubstr("cannot be marked"));
  target_.SetDown(false);
  Pass(second_, 2);
  EXPECT_THAT(FailBack(), testing::HasSubstr("from before its last failover"));
}

TEST_F(BackupFailBackTest, AVolumeThatHasLeftItsParentIsSentWhole) {
  Write(site_, "a");
  BackUp(site_);
  FailOverAgain();
  Do<VolumeRebaseRequest>(second_, "name: 'a'");
  Pass(second_);
  const BackupJob job = SendBack(kBlockBytes);
  second_.Work();
  EXPECT_THAT(second_.JobNow(job).results(), testing::Contains(testing::HasSubstr("rebased")));
  EXPECT_THAT(FailBack(), testing::StartsWith("OK"));
  EXPECT_TRUE(Read(site_, "a") == sent_.back());
}

class BackupFailBackSeedsTest : public BackupFailBackTest, public testing::WithParamInterface<int> {
 protected:
  void Steps(BackupSite& site, uint64_t count) {
    for (; count > 0; --count) {
      site.Step();
      if (&site == &site_) CheckFailBacks();
      site.cluster().world().RunFor(Duration::Seconds(1));
    }
  }
  void CheckFailBacks() {
    const BackupStatusAnswer status = site_.Call(BackupStatusRequest());
    for (const BackupJob& job : status.jobs()) {
      if (job.request().kind() != Kind::FAIL_BACK || job.state() != BackupJob::DONE) continue;
      if (!checked_.insert(job.id()).second) continue;
      EXPECT_GE(std::ranges::find(sent_, Read(site_, "a")) - sent_.begin(), acknowledged_);
      EXPECT_EQ(std::ranges::count(sent_, Read(site_, "a")), 1);
    }
  }
  void ChangeAJob(BackupSite& site, const std::string& what) {
    const BackupStatusAnswer status = site.Call(BackupStatusRequest());
    for (auto job = status.jobs().rbegin(); job != status.jobs().rend(); ++job) {
      if (job->state() == BackupJob::DONE || random_.OneIn(1, 4)) continue;
      return Change(site, *job, what);
    }
  }
  void SendBackAndListen(uint64_t steps) {
    if (!second_.admin().Find("a").ok()) return;
    SendBack(random_.OneIn(1, 2) ? kBytes : kBlockBytes);
    is_remembered_ = true;
    Steps(second_, steps);
  }
  void ReplaceVolume() {
    has_image_ = false;  // It would bring back a volume without its data.
    second_.admin().Call(Parsed<VolumeDeleteRequest>("name: 'a'")).IgnoreError();
    Steps(second_, random_.Below(3));
    second_.Submit(Kind::FAIL_OVER, {"a"});
    Steps(second_, 8);
  }
  void DeleteChanges() {
    const std::vector<std::string> ids = Ids(second_);
    if (ids.size() < 2) return;
    second_.Submit(Kind::DELETE, {}, ids[1 + random_.Below(ids.size() - 1)]);
    Steps(second_, 2);
  }
  void SaveOrRestoreMetadata() {
    has_image_ = !has_image_;
    if (has_image_) return second_.cluster().metadata().TakeImage();
    second_.RollBack();
    is_remembered_ = false;
  }
  void Act(uint64_t action) {
    BackupSite& either = random_.OneIn(1, 2) ? site_ : second_;
    switch (action) {
      case 0:
      case 1:
        return SendBackAndListen(random_.Below(3));
      case 2:
        return SendBackAndListen(8);
      case 3:
        return ChangeAJob(second_, "CANCEL");
      case 4:
        return ChangeAJob(either, "RETRY");
      case 5:
        return ReplaceVolume();
      case 6:
        return DeleteChanges();
      case 7:
        return either.RestartBridge();
      case 8:
        return SaveOrRestoreMetadata();
      case 9:
        return second_.ResumeLocation();
      case 10:
        return target_.SetDown(random_.OneIn(1, 3));
      case 11:
      case 12:
        site_.Submit(Kind::FAIL_BACK, {"a"});
        return Steps(site_, 1 + random_.Below(6));
      default:
        return Steps(either, 1 + random_.Below(12));
    }
  }

  Random random_{static_cast<uint64_t>(GetParam())};
  std::set<uint64_t> checked_;  // jobs
  int64_t acknowledged_ = 0;    // in `sent_`
  bool is_remembered_ = true;   // Metadata has not gone back since the last `site sendBack`.
  bool has_image_ = false;
};

TEST_P(BackupFailBackSeedsTest, NoOlderChangesAreApplied) {
  std::string actions;
  for (int i = 0; i < 40 && !HasFailure(); ++i) {
    const uint64_t action = random_.Below(15);
    SCOPED_TRACE(actions += absl::StrCat(" ", action));
    Act(action);
    if (is_remembered_ && !Warns()) acknowledged_ = std::ssize(sent_) - 1;
  }
  // Whatever has happened, one more `site sendBack` makes a failback possible.
  target_.SetDown(false);
  second_.ResumeLocation();
  Pass(second_);
  if (!second_.admin().Find("a").ok()) Run(second_, "kind: FAIL_OVER");
  SendBack();
  second_.Work();
  Pass(site_);
  const std::string outcome = FailBack();
  EXPECT_TRUE(Read(site_, "a") == sent_.back()) << outcome << " after" << actions;
}

INSTANTIATE_TEST_SUITE_P(Seeds, BackupFailBackSeedsTest, testing::Range(1, 41));

}  // namespace
}  // namespace storpool::sim
