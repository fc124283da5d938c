// Jobs that wait for an upload or for another job end when that can no longer happen.
#include "absl/strings/str_cat.h"
#include "lib/backup/repository/pack.h"
#include "tests/sim/backup_scene.h"

namespace storpool::sim {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::IsEmpty;

class BackupWaitsTest : public BackupScene {
 protected:
  static constexpr Duration kStalled = Duration::Seconds(backup::kUploadStalledSeconds);

  // An upload of "big" commits once for each span.
  BackupWaitsTest() {
    target_.Connect(second_, {});
    site_.Create("big", content_.size_bytes, {{"vc-policy", "often"}, {"nvm", "7"}});
    site_.Change("big", backup::Transfer::Op::kWrite, content_);
  }

  BackupJob BeginUpload() { return Begin(site_, "kind: BACKUP volumes: 'big'"); }
  static BackupJob Restore(BackupSite& site, const BackupJob& upload, int item = 0) {
    return site.Submit(backup::JobKind::RESTORE, {}, upload.items(item).backup(), "back");
  }
  static void Change(BackupSite& site, const BackupJob& job, const std::string& what) {
    site.Call(Parsed<BackupJobChangeRequest>(absl::StrCat("id: ", job.id(), " what: ", what)));
  }
  // Returns the job as it is after that time, or at its end.
  static BackupJob Await(BackupSite& site, const BackupJob& job, Duration time) {
    const Instant end = site.cluster().world().clock().Now() + time;
    while (backup::IsActive(site.JobNow(job)) && site.cluster().world().clock().Now() < end) {
      for (int step = 0; step < 4; ++step) site.Step();
      site.cluster().world().RunFor(Duration::Seconds(10));
    }
    return site.JobNow(job);
  }
  static std::string FailureOf(BackupSite& site, const BackupJob& job, Duration within) {
    const BackupJob ended = Await(site, job, within);
    EXPECT_EQ(ended.state(), BackupJob::FAILED) << ended.ShortDebugString();
    return ended.error();
  }
  // Returns the job, which keeps failing on a full target after it has committed a part of "big".
  BackupJob StuckScheduledUpload() {
    SetSchedule(2);
    site_.cluster().world().RunFor(kInterval);
    for (int step = 0; step < 100 && Ids(site_, "big").empty(); ++step) site_.Step();
    site_.seams().before_step = [this] { target_.SetFull(true); };
    return Await(site_, *site_.Call(BackupStatusRequest()).jobs().rbegin(), kInterval);
  }
  // The second site has sent back "big" once, and is in the middle of doing so again.
  BackupJob BeginSecondSendBack() {
    BackUp(site_, "big");
    Run(second_, "kind: FAIL_OVER");
    Run(second_, "kind: SEND_BACK volumes: 'big'");
    second_.Change("big", backup::Transfer::Op::kWrite, content_);
    return Begin(second_, "kind: SEND_BACK volumes: 'big'");
  }
  // The second site has sent back "big" and "a" together, and has written to both since.
  void SendBackBoth() {
    Run(site_, "kind: BACKUP volumes: ['big', 'a']");
    Run(second_, "kind: FAIL_OVER");
    Run(second_, "kind: SEND_BACK volumes: ['big', 'a']");
    second_.Change("big", backup::Transfer::Op::kWrite, content_);
    Write(second_, "a");
  }
  BackupJob BeginFailBack(const std::vector<std::string>& volumes = {"big"}) {
    const BackupJob job =
        Await(site_, site_.Submit(backup::JobKind::FAIL_BACK, volumes), kInterval);
    EXPECT_THAT(job.error(), HasSubstr("still being uploaded"));
    EXPECT_FALSE(backup::HasOutcome(job)) << "a wait is no failure";
    EXPECT_FALSE(backup::NeedsAttention(job));
    return job;
  }

  Content content_ = {8 * backup::kSpanBytes};
  BackupSite second_{2, "bbbbbbbb-2", target_.objects()};
};

TEST_F(BackupWaitsTest, ARestoreEndsWhenTheUploaderIsGoneAndLeavesNothing) {
  const BackupJob upload = BeginUpload();
  const size_t volumes = second_.admin().Volumes()->size();
  const BackupJob restore = Restore(second_, upload);
  second_.cluster().world().SetWallClockError(7200);
  EXPECT_THAT(Await(second_, restore, kStalled / 2).error(), HasSubstr("still being uploaded"));
  second_.cluster().world().SetWallClockError(-90000);
  EXPECT_THAT(FailureOf(second_, restore, kStalled),
              AllOf(HasSubstr("has not advanced for 15 min"), HasSubstr("cluster aaaaaaaa")));
  second_.Work();
  EXPECT_THAT(target_.Names("hold/"), IsEmpty());
  EXPECT_EQ(second_.admin().Volumes()->size(), volumes);
  EXPECT_THAT(second_.FindingKinds(), IsEmpty());
  site_.Work();
  EXPECT_EQ(Await(second_, Restore(second_, upload), kStalled).state(), BackupJob::DONE);
}

TEST_F(BackupWaitsTest, ARestoreWaitsForASlowUploadWhateverTheClocksSay) {
  site_.cluster().world().SetWallClockError(-90000);
  const BackupJob restore = Restore(second_, BeginUpload());
  for (int round = 0; round < 3; ++round) {
    EXPECT_TRUE(backup::WaitsForUpload(Await(second_, restore, kStalled / 2)));
    EXPECT_THAT(second_.FindingKinds(), IsEmpty());
    second_.cluster().world().SetWallClockError(7200 * round);
    site_.Step();
  }
  site_.Work();
  EXPECT_EQ(Await(second_, restore, kStalled).state(), BackupJob::DONE);
  EXPECT_TRUE(second_.Read("back") == content_);
}

TEST_F(BackupWaitsTest, AnOutageOfTheLocationIsNoStalledUpload) {
  const BackupJob restore = Restore(second_, BeginUpload());
  Await(second_, restore, kInterval);
  target_.SetDown(true);
  Await(second_, restore, kStalled);
  target_.SetDown(false);
  EXPECT_THAT(Await(second_, restore, kStalled / 2).error(), HasSubstr("still being uploaded"));
}

TEST_F(BackupWaitsTest, ARestoreEndsWhenTheOtherSiteCancelsTheUpload) {
  const BackupJob upload = BeginUpload();
  const BackupJob restore = Await(second_, Restore(second_, upload), kInterval);
  Change(site_, upload, "CANCEL");
  Pass(site_);
  EXPECT_THAT(FailureOf(second_, restore, kStalled / 2), HasSubstr("its upload was given up"));
}

TEST_F(BackupWaitsTest, ARestoreOfAFailedUploadNamesItsJobAtOnce) {
  const BackupJob upload = BeginUpload();
  site_.seams().before_step = [this] { target_.SetFull(true); };
  EXPECT_THAT(FailureOf(site_, Restore(site_, upload), kInterval),
              AllOf(HasSubstr("its upload has failed"),
                    HasSubstr(absl::StrCat("'backup job ", upload.id(), " retry'"))));
  site_.seams().before_step = nullptr;
  target_.SetFull(false);
  Change(site_, upload, "RETRY");
  EXPECT_EQ(Await(site_, Restore(site_, upload), kStalled).state(), BackupJob::DONE);
  EXPECT_TRUE(site_.Read("back") == content_);
}

TEST_F(BackupWaitsTest, JobsBehindAnUploadThatKeepsFailingSayWhyAndEnd) {
  const BackupJob upload = StuckScheduledUpload();
  ASSERT_EQ(upload.items(1).volume(), "big");
  const std::string cause = absl::StrCat("job ", upload.id(), " (backup) must end first");
  const BackupJob restore = Restore(site_, upload, 1);
  const BackupJob deletion = site_.Submit(backup::JobKind::DELETE, {}, upload.items(1).backup());
  const BackupJob later = site_.Submit(backup::JobKind::BACKUP, {"big"});
  EXPECT_THAT(Await(site_, later, kInterval).error(), HasSubstr(cause));
  for (const BackupJob& job : {restore, deletion}) {
    EXPECT_THAT(FailureOf(site_, job, kStalled * 2), HasSubstr(cause));
    EXPECT_TRUE(backup::NeedsAttention(site_.JobNow(job))) << "its warning must not just end";
  }
  // The finished member of the group needs no upload.
  EXPECT_EQ(Await(site_, Restore(site_, upload, 0), kInterval).state(), BackupJob::DONE);
  site_.seams().before_step = nullptr;
  target_.SetFull(false);
  Change(site_, upload, "RETRY");
  EXPECT_EQ(Await(site_, later, kStalled).state(), BackupJob::DONE);
  Change(site_, deletion, "CANCEL");
  Do<VolumeDeleteRequest>(site_, "name: 'back'");
  EXPECT_EQ(Await(site_, Restore(site_, upload, 1), kStalled).state(), BackupJob::DONE);
  EXPECT_THAT(site_.FindingKinds(), testing::Not(testing::Contains("backup-failed")));
}

TEST_F(BackupWaitsTest, AnUploadStopsRetryingOnceItsScheduleIsDeleted) {
  const BackupJob upload = StuckScheduledUpload();
  EXPECT_TRUE(backup::IsActive(upload));
  site_.Call(Parsed<BackupScheduleChangeRequest>("schedule { name: 'often' } remove: true"));
  EXPECT_EQ(FailureOf(site_, upload, kStalled / 2), upload.error());
}

TEST_F(BackupWaitsTest, AFailBackEndsWhenTheOtherSiteIsGone) {
  BeginSecondSendBack();
  EXPECT_THAT(FailureOf(site_, BeginFailBack(), kStalled * 2),
              AllOf(HasSubstr("has not advanced"), HasSubstr("'force'")));
  Run(site_, "kind: FAIL_BACK volumes: 'big' force: true");
}

TEST_F(BackupWaitsTest, AFailBackGetsTheChangesThatItWaitsFor) {
  BeginSecondSendBack();
  const BackupJob fail_back = BeginFailBack();
  second_.Work();
  EXPECT_EQ(Await(site_, fail_back, kStalled).state(), BackupJob::DONE);
  EXPECT_TRUE(site_.Read("big") == content_);
}

TEST_F(BackupWaitsTest, AFailBackTakesNoOlderChangesWhenItsOwnAreCancelled) {
  const BackupJob upload = BeginSecondSendBack();
  const BackupJob fail_back = BeginFailBack();
  Change(second_, upload, "CANCEL");
  Pass(second_);
  EXPECT_THAT(FailureOf(site_, fail_back, kStalled / 2), HasSubstr("was cancelled"));
  Run(second_, "kind: SEND_BACK volumes: 'big'");
  Pass(second_);
  EXPECT_THAT(target_.Names("send/"), IsEmpty());
  Change(site_, fail_back, "RETRY");
  EXPECT_EQ(Await(site_, fail_back, kStalled).state(), BackupJob::DONE);
  EXPECT_TRUE(site_.Read("big") == content_);
}

TEST_F(BackupWaitsTest, AFailBackChecksTheUploadOfEachOfItsVolumes) {
  site_.Create("other", content_.size_bytes, {});
  Run(site_, "kind: BACKUP volumes: 'other'");
  BeginSecondSendBack();
  Run(second_, "kind: SEND_BACK volumes: 'other'");
  for (const char* name : {"big", "other"}) {
    second_.Change(name, backup::Transfer::Op::kWrite, content_);
  }
  second_.Submit(backup::JobKind::SEND_BACK, {"big"});
  const BackupJob upload = Begin(second_, "kind: SEND_BACK volumes: 'other'");
  const BackupJob fail_back = BeginFailBack({"big", "other"});
  Change(second_, upload, "CANCEL");
  Pass(second_);
  EXPECT_THAT(FailureOf(site_, fail_back, kStalled / 2), HasSubstr("volume other is incomplete"));
}

TEST_F(BackupWaitsTest, AFailBackWaitsForAGroupThatHasNotReachedItsVolume) {
  SendBackBoth();
  Begin(second_, "kind: SEND_BACK volumes: ['big', 'a']");
  const BackupJob fail_back = BeginFailBack({"a"});
  second_.Work();
  EXPECT_EQ(Await(site_, fail_back, kStalled).state(), BackupJob::DONE);
  EXPECT_TRUE(Read(site_, "a") == Read(second_, "a"));
}

TEST_F(BackupWaitsTest, ACancelledGroupKeepsEveryLaterFailBackFromOlderChanges) {
  SendBackBoth();
  Change(second_, Begin(second_, "kind: SEND_BACK volumes: ['big', 'a']"), "CANCEL");
  Pass(second_);
  for (const std::string name : {"big", "a"}) {
    const std::string volumes = " volumes: '" + name + "'";
    EXPECT_THAT(Try(site_, "kind: PLAN_FAIL_BACK" + volumes), HasSubstr("was cancelled"));
    EXPECT_THAT(Try(site_, "kind: FAIL_BACK" + volumes), HasSubstr("was cancelled"));
    EXPECT_THAT(Try(site_, "kind: FAIL_BACK force: true" + volumes), HasSubstr("forced: a later"));
  }
}

TEST_F(BackupWaitsTest, ASendBackBeginsAgainIfItsVolumeLeavesItsParentMeanwhile) {
  Do<ClusterLevelRaiseRequest>(second_, "");
  const BackupJob job = BeginSecondSendBack();
  Do<VolumeRebaseRequest>(second_, "name: 'big'");
  second_.cluster().world().RunFor(Duration::Seconds(10));
  const BackupJob ended = Await(second_, job, kStalled);
  EXPECT_EQ(ended.state(), BackupJob::DONE) << ended.error();
  EXPECT_THAT(ended.results(), testing::Contains(HasSubstr("all of volume big is sent")));
  Run(site_, "kind: FAIL_BACK volumes: 'big'");
  EXPECT_TRUE(site_.Read("big") == content_);
}

TEST_F(BackupWaitsTest, AFailBackWaitsForASendBackThatIsQueued) {
  const BackupJob early = BeginSecondSendBack();
  second_.Change("big", backup::Transfer::Op::kWrite, content_);
  second_.Submit(backup::JobKind::SEND_BACK, {"big"});
  while (backup::IsActive(second_.JobNow(early))) second_.Step();
  const BackupJob fail_back = BeginFailBack();
  second_.Work();
  EXPECT_EQ(Await(site_, fail_back, kStalled).state(), BackupJob::DONE);
  EXPECT_TRUE(site_.Read("big") == content_);
}

TEST_F(BackupWaitsTest, AFailBackNeedsNoMemberOfItsGroupThatWasReleased) {
  SendBackBoth();
  const BackupJob upload = Run(second_, "kind: SEND_BACK volumes: ['big', 'a']");
  Run(second_, "kind: DELETE backup: '" + upload.items(1).backup() + "'");
  EXPECT_THAT(Try(site_, "kind: PLAN_FAIL_BACK force: true volumes: 'big'"),
              HasSubstr("would get backup " + upload.items(0).backup()));
  Run(site_, "kind: FAIL_BACK volumes: 'big'");
  EXPECT_TRUE(site_.Read("big") == content_);
}

TEST_F(BackupWaitsTest, AFailBackThatWasOvertakenChangesNothing) {
  BeginSecondSendBack();
  second_.Work();
  const BackupJob early = Begin(site_, "kind: FAIL_BACK volumes: 'big' force: true");
  for (const std::string& pack : target_.Names("pack/bbbbbbbb")) {
    target_.MakeUnreadable(pack, absl::StatusCode::kPermissionDenied);
  }
  FailureOf(site_, early, kInterval);
  target_.Heal();
  // Its hold keeps the second site from deleting the early changes.
  Begin(site_, "kind: RESTORE backup: '" + early.items(0).backup() + "' target { name: 'r' }");
  second_.Change("big", backup::Transfer::Op::kWrite, content_);
  Run(second_, "kind: SEND_BACK volumes: 'big'");
  Run(site_, "kind: FAIL_BACK volumes: 'big'");
  Change(site_, early, "RETRY");
  EXPECT_THAT(FailureOf(site_, early, kStalled), HasSubstr("by another job meanwhile"));
  EXPECT_TRUE(site_.Read("big") == content_);
}

TEST_F(BackupWaitsTest, AGroupStaysCompleteWhenOneMemberIsSentBackAgain) {
  SendBackBoth();
  Run(second_, "kind: SEND_BACK volumes: 'big'");
  Pass(second_);
  Run(site_, "kind: FAIL_BACK volumes: ['big', 'a']");
  EXPECT_TRUE(site_.Read("big") == content_);
}

}  // namespace
}  // namespace storpool::sim
