// What a second site follows, holds, fails over to and sends back.
#include "absl/strings/str_cat.h"
#include "tests/sim/backup_scene.h"

namespace storpool::sim {
namespace {

using testing::AllOf;
using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;
using testing::StartsWith;

constexpr char kFailOver[] = "kind: FAIL_OVER ";
constexpr char kSendBack[] = "kind: SEND_BACK volumes: 'a' ";
constexpr char kFailBack[] = "kind: FAIL_BACK volumes: 'a' ";

class BackupSitesTest : public BackupScene {
 protected:
  BackupSitesTest() {
    target_.Connect(second_, {});
    Write(site_, "a", 0, kBytes);
  }

  void Follow() {
    second_.Call(Parsed<BackupLocationChangeRequest>("name: 'offsite' follow: true"));
  }

  // Returns what the volume holds after a write at the second site.
  std::string FailOverAndWrite() {
    BackUp(site_);
    Run(second_, kFailOver);
    EXPECT_TRUE(Read(second_, "a") == Read(site_, "a"));
    return Write(second_, "a");
  }

  static void DeleteSnapshots(BackupSite& site) {
    for (const Volume& snapshot : site.Snapshots()) {
      EXPECT_EQ(site.admin().Delete(snapshot), absl::OkStatus());
    }
  }

  BackupSite second_{2, "bbbbbbbb-2", target_.objects()};
};

TEST_F(BackupSitesTest, ADeletedMemberOfAGroupHoldsNobodyBack) {
  Follow();
  site_.Create("b", kBytes, {{"vc-policy", "often"}, {"nvm", "7"}});
  const std::string of_b = Write(site_, "b");
  SetSchedule(2);
  std::string newest;
  for (int day = 0; day < 5; ++day) {
    newest = Write(site_, "a");
    Pass(site_);
    Pass(second_);
    if (day == 0) Do<VolumeDeleteRequest>(site_, "name: 'b' skip_trash: true");
  }
  EXPECT_EQ(second_.Snapshots().size(), 3u + 1u);
  Run(second_, kFailOver);
  EXPECT_TRUE(Read(second_, "a") == newest && Read(second_, "b") == of_b);
}

TEST_F(BackupSitesTest, AnIncompleteGroupNeedsForceAndGivesTheLastWholeOne) {
  site_.Create("b", kBytes, {{"vc-policy", "often"}, {"nvm", "7"}});
  const std::string whole = Read(site_, "a");
  SetSchedule(1);
  Pass(site_);
  for (const char* name : {"a", "b"}) Write(site_, name, 0, kBytes);
  site_.cluster().world().RunFor(kInterval);
  const auto is_half_done = [&] {
    const auto jobs = site_.Call(BackupStatusRequest()).jobs();
    return backup::IsActive(*jobs.rbegin()) && jobs.rbegin()->item() == 1;
  };
  for (int step = 0; step < 100 && !is_half_done(); ++step) {
    site_.Step();
    site_.cluster().world().RunFor(Duration::Millis(250));
  }
  for (const char* volumes : {"", "volumes: 'a'", "volumes: 'b'"}) {
    EXPECT_THAT(Try(second_, absl::StrCat(kFailOver, volumes)),
                AllOf(HasSubstr("is incomplete"), HasSubstr("'force'")));
  }
  EXPECT_THAT(Try(second_, "kind: PLAN_FAIL_OVER"),
              AllOf(HasSubstr("needs force"),
                    HasSubstr("volume a would get backup " + Ids(site_).front())));
  EXPECT_THAT(second_.Snapshots(), IsEmpty());
  Run(second_, absl::StrCat(kFailOver, "force: true"));
  EXPECT_TRUE(Read(second_, "a") == whole);
}

TEST_F(BackupSitesTest, ABackupThatCannotBeFetchedNeedsForce) {
  const std::string older = Read(site_, "a");
  BackUp(site_);
  Write(site_, "a");
  BackUp(site_);
  target_.MakeUnreadable(target_.Names("pack/").back(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(Try(second_, kFailOver), AllOf(HasSubstr("cannot fetch"), HasSubstr("'force'")));
  EXPECT_THAT(Try(second_, "kind: PLAN_FAIL_OVER"), HasSubstr("get backup " + Ids(site_).front()));
  EXPECT_THAT(Try(second_, absl::StrCat(kFailOver, "force: true")),
              AllOf(StartsWith("OK"), HasSubstr(" old")));
  EXPECT_TRUE(Read(second_, "a") == older);
}

TEST_F(BackupSitesTest, DamageThatOneSiteFindsIsRepairedByTheOthersNextBackup) {
  Follow();
  BackUp(site_);
  target_.MakeUnreadable(target_.Names("pack/").back(), absl::StatusCode::kDataLoss);
  Pass(second_);
  EXPECT_THAT(States(second_), ElementsAre("damaged"));
  BackUp(site_);
  EXPECT_THAT(States(site_), ElementsAre("damaged", "ok"));
  Run(second_, kFailOver);
  EXPECT_TRUE(Read(second_, "a") == Read(site_, "a"));
}

TEST_F(BackupSitesTest, ALocationThatLooksEmptyNeedsForce) {
  Follow();
  BackUp(site_);
  Pass(second_);
  for (const std::string& name : target_.Names("")) target_.Lose(name);
  EXPECT_THAT(Try(second_, kFailOver), HasSubstr("may have newer backups"));
  Run(second_, absl::StrCat(kFailOver, "force: true"));
}

TEST_F(BackupSitesTest, WhatACloneOfTheFirstClusterHasBackedUpIsNotFailedOverTo) {
  const std::string own = Read(site_, "a");
  BackUp(site_);
  ASSERT_EQ(site_.admin().Reload(), absl::OkStatus());
  const backup::State original = site_.admin().state();
  Write(site_, "a");
  BackUp(site_);
  // The original knows nothing of that one.
  ASSERT_EQ(site_.admin().Reload(), absl::OkStatus());
  ASSERT_TRUE(site_.admin().Call(ChangeBetween(site_.admin().state(), original)).ok());
  Pass(site_);
  site_.ResumeLocation();
  site_.Work();
  EXPECT_THAT(Try(second_, kFailOver), HasSubstr("made by a clone"));
  Run(second_, absl::StrCat(kFailOver, "force: true"));
  EXPECT_TRUE(Read(second_, "a") == own);
}

TEST_F(BackupSitesTest, AGroupFailsBackWholeOrNotAtAll) {
  site_.Create("b", kBytes);
  BackUp(site_, "b");
  const std::string stale = Read(site_, "a"), of_a = FailOverAndWrite(), of_b = Write(second_, "b");
  const std::string send_back = absl::StrCat(kSendBack, "volumes: 'b'"),
                    fail_back = absl::StrCat(kFailBack, "volumes: 'b'");
  Run(second_, send_back);
  target_.MakeUnreadable(target_.Names("pack/bbbbbbbb").back(), absl::StatusCode::kDataLoss);
  EXPECT_THAT(Try(site_, fail_back), HasSubstr("run 'site sendBack'"));
  EXPECT_TRUE(Read(site_, "a") == stale);
  Run(second_, send_back);
  EXPECT_THAT(Try(site_, kFailBack), HasSubstr("with others that are not named"));
  EXPECT_THAT(Try(site_, fail_back), AllOf(StartsWith("OK"), HasSubstr("already")));
  EXPECT_TRUE(Read(site_, "a") == of_a && Read(site_, "b") == of_b);
}

TEST_F(BackupSitesTest, AClockThatWasAheadAndARenameChangeNoOrder) {
  Follow();
  site_.cluster().world().SetWallClockError(7200);
  BackUp(site_);
  Pass(second_);
  site_.cluster().world().SetWallClockError(0);
  Do<VolumeUpdateRequest>(site_, "name: 'a' rename: 'b'");
  const std::string last = Write(site_, "b");
  BackUp(site_, "b");
  Pass(second_);
  EXPECT_EQ(second_.Snapshots().size(), 2u);
  Run(second_, kFailOver);
  EXPECT_TRUE(Read(second_, "b") == last);
  EXPECT_FALSE(second_.admin().Find("a").ok());
}

TEST_F(BackupSitesTest, DeletedCopiesStayAwayUntilThereIsANewBackupOrAFailover) {
  Follow();
  BackUp(site_);
  Pass(second_);
  DeleteSnapshots(second_);
  second_.RestartBridge();
  Pass(second_, 2);
  EXPECT_THAT(second_.Snapshots(), IsEmpty());
  Run(second_, kFailOver);
  EXPECT_TRUE(Read(second_, "a") == Read(site_, "a"));
}

TEST_F(BackupSitesTest, ABackupStaysWhileAnotherClusterDownloadsIt) {
  SetSchedule(1);
  Pass(site_);
  const std::string id = Ids(site_).back(), content = Read(site_, "a");
  Begin(second_, "kind: RESTORE backup: '" + id + "' target { name: 'r' }");
  Write(site_, "a", 0, kBytes);
  Pass(site_);
  EXPECT_THAT(Try(site_, "kind: DELETE backup: '" + id + "'"),
              HasSubstr("a download by cluster bbbbbbbb"));
  second_.Work();
  EXPECT_TRUE(Read(second_, "r") == content);
  Pass(site_);
  EXPECT_THAT(Ids(site_), Not(Contains(id)));
}

TEST_F(BackupSitesTest, OnlyChangesTravelAfterTheFirstSiteHasGoneOn) {
  Follow();
  SetSchedule(20);
  for (int round = 0; round < 3; ++round) {
    const std::string content = FailOverAndWrite();
    Write(site_, "a", kBlockBytes);
    Pass(site_, round == 0 ? 10 : 1);
    Pass(second_);
    EXPECT_LT(Run(second_, kSendBack).transferred_bytes(), 2 * kBlockBytes);
    EXPECT_LT(Run(site_, kFailBack).transferred_bytes(), 2 * kBlockBytes);
    EXPECT_TRUE(Read(site_, "a") == content);
    EXPECT_LT(Run(site_, "kind: BACKUP volumes: 'a'").transferred_bytes(), 2 * kBlockBytes);
    Pass(second_);
    EXPECT_LT(second_.Call(BackupStatusRequest()).jobs().rbegin()->transferred_bytes(),
              2 * kBlockBytes);
  }
}

TEST_F(BackupSitesTest, WithoutItsOriginVerifyFailsAndAllIsSentBack) {
  const std::string content = FailOverAndWrite();
  Run(second_, kSendBack);
  const std::string deletion = "kind: DELETE backup: '" + Ids(site_).front() + "' ";
  EXPECT_THAT(Try(site_, deletion), HasSubstr("a volume that has failed over"));
  Run(site_, deletion + "force: true");
  for (BackupSite* site : {&site_, &second_}) {
    EXPECT_THAT(Try(*site, "kind: VERIFY"), HasSubstr("holds only the changes"));
  }
  EXPECT_THAT(Try(second_, kSendBack), HasSubstr("all of volume a is sent"));
  Run(second_, "kind: VERIFY read_data: true");
  Run(site_, kFailBack);
  EXPECT_TRUE(Read(site_, "a") == content);
}

TEST_F(BackupSitesTest, OldChangesAreNotAppliedAgain) {
  FailOverAndWrite();
  Run(second_, kSendBack);
  Run(site_, kFailBack);
  DeleteSnapshots(site_);
  const std::string later = Write(site_, "a");
  EXPECT_THAT(Try(site_, kFailBack), HasSubstr("already"));
  // A drill, after which nobody fails back.
  FailOverAndWrite();
  Run(second_, kSendBack);
  FailOverAndWrite();
  EXPECT_THAT(Try(site_, kFailBack), HasSubstr("from before its last failover"));
  EXPECT_THAT(Try(site_, "kind: PLAN_FAIL_BACK volumes: 'a'"),
              AllOf(HasSubstr("needs force"), HasSubstr("would get")));
  EXPECT_TRUE(Read(site_, "a") == later);
}

TEST_F(BackupSitesTest, AFailbackLeavesAVolumeThatWasUsedOrRenamedSinceItWasAskedFor) {
  const std::string content = FailOverAndWrite();
  Run(second_, kSendBack);
  const BackupJob job = site_.Submit(backup::JobKind::FAIL_BACK, {"a"});
  const std::string used = Write(site_, "a");
  site_.Work();
  EXPECT_THAT(site_.JobNow(job).error(), HasSubstr("may have been written"));
  EXPECT_TRUE(Read(site_, "a") == used);
  site_.Submit(backup::JobKind::FAIL_BACK, {"a"});
  Do<VolumeUpdateRequest>(site_, "name: 'a' rename: 'moved'");
  site_.Create("a", kBytes);
  site_.Work();
  EXPECT_TRUE(Read(site_, "moved") == content && Read(site_, "a") == std::string(kBytes, '\0'));
}

TEST_F(BackupSitesTest, BothWorkAfterTheFirstClusterWasReplaced) {
  FailOverAndWrite();
  Run(second_, kSendBack);
  BackupSite third(3, "cccccccc-3", target_.objects());
  third.Create("a", kBytes);
  EXPECT_THAT(Try(third, kFailBack), HasSubstr("a former volume of this name"));
  Do<VolumeDeleteRequest>(third, "name: 'a'");
  EXPECT_THAT(Try(third, kFailBack), HasSubstr("the new volume a holds"));
  const std::string last = Write(second_, "a");
  Run(second_, kSendBack);
  Run(third, kFailBack);
  EXPECT_TRUE(Read(third, "a") == last);
  EXPECT_EQ(backup::TagValue(third.admin().Find("a").value().volume().tags(), "vc-policy"),
            "often");

  for (const char* choice : {"force: true", "cluster: 'cccc'"}) {
    const std::string newest = Write(third, "a");
    BackUp(third);
    EXPECT_THAT(Try(second_, kFailOver), HasSubstr("'cluster aaaaaaaa' or 'cluster cccccccc'"));
    Run(second_, absl::StrCat(kFailOver, choice));
    EXPECT_TRUE(Read(second_, "a") == newest);
  }
  const std::string content = Write(second_, "a");
  Run(second_, kSendBack);
  Run(third, kFailBack);
  EXPECT_TRUE(Read(third, "a") == content);
}

}  // namespace
}  // namespace storpool::sim
