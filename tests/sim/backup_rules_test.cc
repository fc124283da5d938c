// Damage, a full target, metadata that goes back, a second writer and wrong clocks, at one site.
#include "absl/strings/str_cat.h"
#include "tests/sim/backup_scene.h"

namespace storpool::sim {
namespace {

using testing::Contains;
using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;
using testing::SizeIs;
using testing::StartsWith;

using BackupRulesTest = BackupScene;

TEST_F(BackupRulesTest, DamagedBackupsStayAndHealWhenTheirObjectReturns) {
  Write(site_, "a", 0, kBytes);
  SetSchedule(100);
  Pass(site_, 3);
  target_.Lose(target_.Names("pack/").front());
  Pass(site_, 2);
  EXPECT_THAT(States(site_), ElementsAre("damaged", "damaged", "damaged", "ok", "ok"));
  EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-damaged"));
  Try(site_, "kind: VERIFY read_data: true");
  target_.Heal();
  Pass(site_);
  EXPECT_THAT(States(site_), testing::AllOf(SizeIs(6), Each("ok")));
  EXPECT_THAT(site_.FindingKinds(), IsEmpty());
}

TEST_F(BackupRulesTest, ADamagedBackupTakesNoGoodOnesPlaceAndExpiresAsOneWould) {
  SetSchedule(2);
  for (int i = 0; i < 2; ++i) {
    Write(site_, "a", 0, kBytes);
    Pass(site_);
  }
  target_.Lose(target_.Names("pack/").back());
  Pass(site_);
  EXPECT_THAT(States(site_), ElementsAre("ok", "damaged", "ok"));
  Pass(site_);
  EXPECT_THAT(States(site_), ElementsAre("ok", "ok"));
}

TEST_F(BackupRulesTest, BackupsReturnAfterTheirIndexAndManifestsWereAway) {
  const std::string content = Write(site_, "a", 0, kBytes);
  const std::string first = BackUp(site_);
  for (const char* kind : {"index/", "manifest/"}) target_.Lose(target_.Names(kind).front());
  for (int i = 0; i < 2; ++i) {
    Write(site_, "a");
    BackUp(site_);
  }
  target_.Heal();
  BackUp(site_);
  EXPECT_THAT(States(site_), testing::AllOf(SizeIs(4), Each("ok")));
  Run(site_, "kind: RESTORE backup: '" + first + "' target { name: 'back' }");
  EXPECT_TRUE(Read(site_, "back") == content);
  for (const std::string& id : Ids(site_)) Run(site_, "kind: DELETE backup: '" + id + "'");
  EXPECT_THAT(target_.Names("pack/"), IsEmpty());
}

TEST_F(BackupRulesTest, AnObjectThatStaysUnreadableIsDamageToItsSeriesAlone) {
  site_.Create("b", kBytes);
  using enum absl::StatusCode;
  for (const absl::StatusCode error : {kUnavailable, kPermissionDenied, kInvalidArgument}) {
    for (const std::string kind : {"pack/", "manifest/", "index/"}) {
      SCOPED_TRACE(kind + absl::StatusCodeToString(error));
      Write(site_, "a", 0, kBytes);
      BackUp(site_);
      const std::string series = site_.Call(BackupListRequest()).backups(0).series();
      const std::string object = target_.Names(kind + series + "/").back();
      target_.MakeUnreadable(object, error);
      site_.RestartBridge();
      BackUp(site_, "b");
      EXPECT_THAT(Try(site_, "kind: VERIFY read_data: true volumes: 'b'"), StartsWith("OK"));
      EXPECT_THAT(Try(site_, "kind: VERIFY read_data: true"), HasSubstr(kind + series));
      EXPECT_EQ(States(site_).back(), kind == "index/" ? "ok" : "damaged");
      BackUp(site_);
      EXPECT_EQ(States(site_).back(), "ok");
      target_.Heal();
      Run(site_, "kind: VERIFY");
      EXPECT_THAT(States(site_), Each("ok"));
    }
  }
}

TEST_F(BackupRulesTest, APartialRestoreListsEveryRangeThatMayDiffer) {
  site_.Create("b", 2 * kBytes);
  Write(site_, "b", 0, 2 * kBytes);
  BackUp(site_, "b");
  const std::vector<std::string> packs = target_.Names("pack/");
  const std::string content = Write(site_, "b", kBytes, kBlockBytes);
  const std::string restore =
      "kind: RESTORE backup: '" + BackUp(site_, "b") + "' target { name: 'r' }";
  target_.MakeUnreadable(packs[1], absl::StatusCode::kDataLoss);
  EXPECT_THAT(Try(site_, restore), HasSubstr("add 'partial'"));
  EXPECT_THAT(States(site_, "b"), Each("damaged"));
  const BackupJob job = Run(site_, restore + " partial: true");
  ASSERT_EQ(job.missing_size(), 1);
  const auto& range = job.missing(0);
  EXPECT_EQ(range.offset_bytes(), kBytes / 2);
  std::string restored = Read(site_, "r");
  EXPECT_FALSE(restored == content);
  EXPECT_TRUE(restored.substr(kBytes) == content.substr(kBytes));
  restored.replace(range.offset_bytes(), range.size_bytes(), content, range.offset_bytes(),
                   range.size_bytes());
  EXPECT_TRUE(restored == content);
}

TEST_F(BackupRulesTest, ABackupStaysWhileItIsRestored) {
  const std::string content = Write(site_, "a", 0, kBytes);
  SetSchedule(1);
  Pass(site_);
  const std::string id = Ids(site_).back();
  const BackupJob restore = Begin(site_, "kind: RESTORE backup: '" + id + "' target { name: 'r' }");
  Write(site_, "a", 0, kBytes);
  // As after an error, it waits until after the next backup.
  ASSERT_EQ(site_.admin().Reload(), absl::OkStatus());
  backup::State later = site_.admin().state();
  later.jobs.at(restore.id()).set_not_before_seconds(site_.admin().now_seconds() + 100);
  EXPECT_EQ(site_.admin().Call(ChangeBetween(site_.admin().state(), later)).status(),
            absl::OkStatus());
  site_.RestartBridge();
  Pass(site_);
  EXPECT_TRUE(Read(site_, "r") == content);
  Pass(site_);
  EXPECT_THAT(Ids(site_), Not(Contains(id)));
}

TEST_F(BackupRulesTest, AFullTargetIsEmptiedByCommandAndByRetention) {
  SetSchedule(100);
  for (int i = 0; i < 4; ++i) {
    Write(site_, "a", 0, i == 1 ? kBlockBytes : kBytes);
    Pass(site_);
  }
  // Another user of the target takes all that is freed.
  site_.seams().before_step = [this] { target_.SetFull(true); };
  const uint64_t before = target_.used_bytes();
  const std::vector<std::string> ids = Ids(site_);
  for (const int i : {0, 1}) Run(site_, "kind: DELETE backup: '" + ids[i] + "'");
  EXPECT_LT(target_.used_bytes(), before - kBytes);
  site_.RestartBridge();
  Run(site_, "kind: VERIFY");
  EXPECT_THAT(Ids(site_), ElementsAre(ids[2], ids[3]));
  SetSchedule(1);
  EXPECT_THAT(Try(site_, "kind: BACKUP volumes: 'a'"), HasSubstr("the target is full"));
  EXPECT_THAT(Ids(site_), ElementsAre(ids[3]));
  EXPECT_LT(target_.used_bytes(), 2 * kBytes);
  site_.seams().before_step = nullptr;
  target_.SetFull(false);
  site_.cluster().world().RunFor(Duration::Seconds(30));
  site_.Work();
  EXPECT_THAT(site_.RestoreAll(), SizeIs(1)) << "the index was written";
}

TEST_F(BackupRulesTest, TrimmedBlocksAreNotData) {
  site_.Create("b", 8 * kBytes);
  Write(site_, "b", 0, kBytes);
  BackUp(site_, "b");
  for (int i = 0; i < 2; ++i) {
    Write(site_, "b", kBytes, 2 * kBytes);
    Perform(site_, "b", {backup::Transfer::Op::kZero, {kBytes, 8 * kBytes}});
    EXPECT_LT(Run(site_, "kind: BACKUP volumes: 'b'").transferred_bytes(), kBlockBytes);
  }
}

TEST_F(BackupRulesTest, ACancelledBackupIsNeitherListedNorStored) {
  Write(site_, "a", 0, kBytes);
  const BackupJob job = Begin(site_, "kind: BACKUP volumes: 'a'");
  site_.Step();
  site_.Call(Parsed<BackupJobChangeRequest>(absl::StrCat("what: CANCEL id: ", job.id())));
  EXPECT_THAT(Ids(site_), IsEmpty());
  site_.Work();
  EXPECT_THAT(target_.Names("pack/"), IsEmpty());
}

TEST_F(BackupRulesTest, ARestoredVolumeCanKeepItsTagsAndLimits) {
  Do<VolumeUpdateRequest>(site_, "name: 'a' limits { iops: 5000 }");
  const std::string restore = "kind: RESTORE backup: '" + BackUp(site_) + "' ";
  Run(site_, restore + "target { name: 'bare' }");
  Run(site_,
      restore + "with_settings: true target { name: 'same' tags { name: 'nvm' value: '8' } }");
  EXPECT_THAT(site_.admin().Find("bare").value().volume().tags(), IsEmpty());
  const Volume same = site_.admin().Find("same").value().volume();
  EXPECT_EQ(same.limits().iops(), 5000u);
  EXPECT_EQ(backup::TagValue(same.tags(), "nvm"), "8");
  SetSchedule(1);
  site_.Work();
  EXPECT_THAT(Ids(site_, "same"), SizeIs(1));
}

TEST_F(BackupRulesTest, ABackupStaysIncrementalWhenItsVolumeLeavesTheLastSnapshot) {
  Do<ClusterLevelRaiseRequest>(site_, "");
  const auto expect_incremental = [&](uint64_t blocks) {
    const std::string id = BackUp(site_);
    const BackupInfo info = *site_.Call(BackupListRequest()).backups().rbegin();
    EXPECT_LT(info.uploaded_bytes(), (blocks + 1) * kBlockBytes) << id;
    Run(site_, "kind: RESTORE backup: '" + id + "' target { name: 'copy' }");
    EXPECT_TRUE(Read(site_, "copy") == Read(site_, "a"));
    Do<VolumeDeleteRequest>(site_, "name: 'copy'");
  };
  const auto rebase = [&] {
    Do<VolumeRebaseRequest>(site_, "name: 'a'");
    Pass(site_);
  };
  Write(site_, "a", 0, kBytes);
  Do<SnapshotCreateRequest>(site_, "volumes { volume: 'a' name: 'monday' }");
  Write(site_, "a", 8 * kBlockBytes);
  BackUp(site_);
  Do<VolumeRevertRequest>(site_, "name: 'a' to_snapshot: 'monday'");
  Write(site_, "a");
  Perform(site_, "a", {backup::Transfer::Op::kZero, {4 * kBlockBytes, 6 * kBlockBytes}});
  rebase();
  expect_incremental(2);
  Do<VolumeUpdateRequest>(site_, "name: 'a' template_name: 'u' size_add_bytes: 4608");
  Write(site_, "a", kBytes, 4608);
  Pass(site_);
  expect_incremental(2);
  Do<VolumeUpdateRequest>(site_, "name: 'a' template_name: 't' size_add_bytes: 8192");
  Perform(site_, "a", {backup::Transfer::Op::kZero, {kBytes, kBytes + 2 * kBlockBytes}});
  Pass(site_);
  expect_incremental(0);
}

TEST_F(BackupRulesTest, AtLevel5ARestoreThatExceedsAQuotaFailsBeforeItDownloads) {
  const auto raise = Parsed<metadata::Command>("raise_cluster_level { to: 5 }");
  ASSERT_EQ(site_.cluster().metadata().Do(raise).status(), absl::OkStatus());
  Do<ProjectCreateRequest>(site_, "name: 'p' settings { volume_bytes: 4096 snapshot_bytes: 4096 }");
  const std::string restore = "kind: RESTORE backup: '" + BackUp(site_) + "' ";
  const std::string target = "target { name: 'p-a' }";
  const size_t volumes = site_.admin().Volumes().value().size();
  EXPECT_THAT(Try(site_, restore + target), StartsWith("project p would exceed its quota"));
  EXPECT_THAT(Try(site_, restore + "as_snapshot: true " + target),
              StartsWith("project p would exceed its snapshotQuota"));
  EXPECT_THAT(site_.admin().Volumes().value(), SizeIs(volumes));
  Do<ProjectUpdateRequest>(site_, "name: 'p' settings { volume_bytes: 0 }");
  Run(site_, restore + target);
}

TEST_F(BackupRulesTest, RestoredMetadataNeitherRepeatsARestoreNorDeletesItsVolume) {
  Write(site_, "a", 0, kBytes);
  const BackupJob job =
      Begin(site_, "kind: RESTORE backup: '" + BackUp(site_) + "' target { name: 'live' }");
  site_.cluster().metadata().TakeImage();
  site_.Work();
  const std::string id =
      backup::ByGlobalId(site_.admin().Find("live").value().volume().global_id());
  const std::string content = Write(site_, id, 0, kBytes);
  site_.RollBack();
  const Objects before = target_.objects();
  Pass(site_);
  EXPECT_THAT(site_.JobNow(job).error(), HasSubstr("metadata was restored"));
  EXPECT_THAT(site_.FindingKinds(),
              testing::UnorderedElementsAre("backup-paused", "backup-interrupted"));
  EXPECT_EQ(target_.objects(), before);
  site_.ResumeLocation();
  site_.Call(Parsed<BackupJobChangeRequest>(absl::StrCat("what: RETRY id: ", job.id())));
  Pass(site_);
  EXPECT_EQ(site_.JobNow(job).state(), BackupJob::DONE);
  Do<VolumeUpdateRequest>(site_, "name: '" + id + "' rename: 'in-use'");
  EXPECT_TRUE(Read(site_, "in-use") == content);
  EXPECT_THAT(site_.FindingKinds(), IsEmpty());
}

TEST_F(BackupRulesTest, AnOutdatedRetentionDeletesNothingUntilItIsConfirmed) {
  for (const std::string location : {"offsite", ""}) {
    const auto count = [&] {
      return location.empty() ? site_.Snapshots().size() : Ids(site_).size();
    };
    SetSchedule(1, location);
    Pass(site_);
    site_.cluster().metadata().TakeImage();
    SetSchedule(100, location);
    Pass(site_, 3);
    const size_t kept = count();
    site_.RollBack();
    Pass(site_);
    EXPECT_GE(count(), kept);
    EXPECT_THAT(site_.FindingKinds(), Contains("backup-paused"));
    site_.ResumeLocation();
    site_.Call(Parsed<BackupScheduleChangeRequest>("resume: true schedule { name: 'often' }"));
    Pass(site_);
    EXPECT_LT(count(), kept);
    EXPECT_THAT(site_.FindingKinds(), IsEmpty());
  }
}

TEST_F(BackupRulesTest, TheLossOfLocationsAndSchedulesIsAFinding) {
  SetSchedule(1);
  Pass(site_);
  // What a rebuild from the disks leaves.
  Do<KeyValueChangeRequest>(site_,
                            absl::StrCat("what: DELETE bucket: '", backup::kStateBucket, "'"));
  Do<MetadataRescanRequest>(site_, "");
  site_.cluster().world().RunFor(Duration::Seconds(10));
  EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-settings-lost"));
  site_.Call(Parsed<BackupLocationChangeRequest>("what: ADD name: 'offsite'"));
  site_.Work();
  EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-settings-lost")) << "the schedule";
  SetSchedule(2);
  Pass(site_);
  EXPECT_THAT(site_.FindingKinds(), IsEmpty());
  EXPECT_THAT(States(site_), ElementsAre("ok", "ok"));
}

TEST_F(BackupRulesTest, TheOriginalGoesOnAfterACopyOfItHasWrittenFirst) {
  BackupTarget past(1);
  BackupSite copy(1, site_.uuid(), past.objects());
  past.Connect(copy, {});
  copy.Create("a", kBytes, {{"vc-policy", "often"}, {"nvm", "7"}});
  copy.BecomeCopy(target_.objects());
  target_.Connect(copy, {});
  const std::string theirs = Write(copy, "a", 0, kBytes);
  const std::string their_id = BackUp(copy);
  BackUp(copy);
  const std::string ours = Write(site_, "a", 0, kBytes);
  EXPECT_THAT(Try(site_, "kind: BACKUP volumes: 'a'"),
              HasSubstr("a copy of this cluster has written"));
  site_.ResumeLocation();
  const std::string our_id = BackUp(site_);
  EXPECT_THAT(Try(copy, "kind: BACKUP volumes: 'a'"), HasSubstr("is paused"));
  EXPECT_THAT(Ids(site_), ElementsAre(their_id, testing::_, our_id));
  EXPECT_THAT(States(site_), ElementsAre("foreign", "foreign", "ok"));
  Run(site_, "kind: RESTORE backup: '" + their_id + "' target { name: 'theirs' }");
  Run(site_, "kind: RESTORE backup: '" + our_id + "' target { name: 'ours' }");
  EXPECT_TRUE(Read(site_, "theirs") == theirs && Read(site_, "ours") == ours);
  Write(site_, "a");
  EXPECT_LT(Run(site_, "kind: BACKUP volumes: 'a'").transferred_bytes(), 2 * kBlockBytes);
}

TEST_F(BackupRulesTest, AClockThatIsSetBackNeitherStopsNorHidesNorReordersBackups) {
  World& world = site_.cluster().world();
  SetSchedule(100);
  Pass(site_, 2);
  world.SetWallClockError(7200);
  Pass(site_);
  world.SetWallClockError(0);
  world.RunFor(kInterval);
  EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-overdue"));
  world.SetWallClockError(-180);
  site_.Work();
  const std::string last = BackUp(site_);
  EXPECT_THAT(Ids(site_), SizeIs(5));
  EXPECT_EQ(Ids(site_).back(), last);
}

TEST_F(BackupRulesTest, SettingAScheduleAgainLeavesItOverdue) {
  SetSchedule(2);
  Pass(site_);
  site_.cluster().world().RunFor(kInterval * 4);
  for (const int keep_last : {2, 3}) {
    SetSchedule(keep_last);
    EXPECT_THAT(site_.FindingKinds(), ElementsAre("backup-overdue"));
  }
}

}  // namespace
}  // namespace storpool::sim
