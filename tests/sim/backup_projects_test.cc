// What schedules, restores and failbacks do to the use of a project.
#include "absl/strings/str_cat.h"
#include "tests/sim/backup_scene.h"

namespace storpool::sim {
namespace {

using testing::Contains;
using testing::HasSubstr;
using testing::Not;

class BackupProjectsTest : public BackupScene {
 protected:
  BackupProjectsTest() { Do<ClusterLevelRaiseRequest>(site_, ""); }

  static ProjectInfo InfoOf(BackupSite& site, const std::string& name) {
    return site.admin().Call(Parsed<ProjectListRequest>("name: '" + name + "'"))->projects(0);
  }
  std::vector<std::string> FindingKinds() {
    std::vector<std::string> kinds;
    const StatusAnswer status = site_.admin().Call(StatusRequest()).value();
    for (const Finding& finding : status.findings()) kinds.push_back(finding.kind());
    return kinds;
  }
  // As a token of project "p" would.
  absl::Status AsTenant(const std::string& text) {
    return site_.cluster()
        .metadata()
        .Do(Parsed<metadata::Command>("project: 'p' " + text))
        .status();
  }
  absl::Status CreateEnrolled(const std::string& name) {
    return AsTenant("create_volume { create { name: '" + name + "' template_name: 't' " +
                    "size_bytes: 4096 tags { name: 'vc-policy' value: 'often' } } }");
  }
};

TEST_F(BackupProjectsTest, ScheduledSnapshotsCountOnlyIfTheProjectHasEnrolledTheVolume) {
  Do<ProjectCreateRequest>(site_, "name: 'p' settings { snapshot_bytes: 4096 }");
  site_.Create("p-admin", 8192, {{"vc-policy", "often"}});
  Do<ProjectAssignRequest>(site_, "project: 'p' volume: 'a'");
  ASSERT_EQ(CreateEnrolled("p-own"), absl::OkStatus());
  SetSchedule(3, /*location=*/"");
  Pass(site_, 4);
  site_.cluster().world().RunFor(Duration::Seconds(5));  // The disks free the deleted ones.
  EXPECT_EQ(site_.Snapshots().size(), 9u);
  EXPECT_EQ(InfoOf(site_, "p").used().snapshot_bytes(), 3 * 4096u);
  EXPECT_EQ(InfoOf(site_, "p").of_backups().objects(), 3u);

  // The excess stops its growth, also once the volume is gone, and only an admin can end it.
  ASSERT_EQ(AsTenant("delete_volume { remove { name: 'p-own' } }"), absl::OkStatus());
  EXPECT_THAT(CreateEnrolled("p-next").ToString(), HasSubstr("only an admin can delete"));
  EXPECT_THAT(FindingKinds(), Contains("project-blocked"));
  for (const Volume& snapshot : site_.Snapshots()) {
    if (snapshot.project().empty()) continue;
    const std::string remove = "name: '" + snapshot.name() + "' snapshot: true";
    EXPECT_THAT(AsTenant("delete_volume { remove { " + remove + " } }").ToString(),
                HasSubstr("was taken by a backup schedule"));
    Do<VolumeDeleteRequest>(site_, remove);
  }
  Pass(site_);
  EXPECT_THAT(FindingKinds(), Not(Contains("project-blocked")));
  EXPECT_EQ(CreateEnrolled("p-next"), absl::OkStatus());
}

TEST_F(BackupProjectsTest, TheSnapshotOfAScheduledUploadCounts) {
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  ASSERT_EQ(CreateEnrolled("p-own"), absl::OkStatus());
  BackUp(site_, "p-own");
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 1u);
  SetSchedule(3);
  Pass(site_, 3);
  EXPECT_EQ(InfoOf(site_, "p").of_backups().snapshot_bytes(), 4096u);
}

TEST_F(BackupProjectsTest, SnapshotsThatCountForNobodyAreFoundAndGoToNoLaterProject) {
  Do<ProjectCreateRequest>(site_, "name: 'p' settings { snapshot_bytes: 4096 }");
  site_.Create("p-admin", 4096, {{"vc-policy", "often"}});
  Do<VolumeUpdateRequest>(site_, "name: 'p-admin' rename: 'plain'");
  SetSchedule(2, /*location=*/"");
  Pass(site_, 2);
  EXPECT_THAT(FindingKinds(), Not(Contains("project-uncounted")));
  Do<VolumeDeleteRequest>(site_, "name: 'plain'");
  EXPECT_THAT(FindingKinds(), Contains("project-uncounted"));
  Do<ProjectDeleteRequest>(site_, "name: 'p'");
  Do<ProjectCreateRequest>(site_, "name: 'p' adopt: true settings { snapshot_bytes: 4096 }");
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 0u);
  EXPECT_THAT(FindingKinds(), Not(Contains("project-uncounted")));
}

TEST_F(BackupProjectsTest, ARestoreCountsFromItsBeginningAndIsNotRefused) {
  Do<ProjectCreateRequest>(site_, "name: 'p' settings { volume_bytes: 4096 snapshot_bytes: 4096 }");
  Write(site_, "a", 0, kBytes);
  const std::string restore = "kind: RESTORE backup: '" + BackUp(site_) + "' ";
  const BackupJob job = Begin(site_, restore + "target { name: 'p-a' }");
  EXPECT_EQ(InfoOf(site_, "p").of_backups().volume_bytes(), kBytes);
  EXPECT_THAT(AsTenant("delete_volume { remove { name: '" + job.work().name() + "' } }").ToString(),
              HasSubstr("is being restored"));
  site_.Work();
  EXPECT_THAT(site_.JobNow(job).results(), Contains(HasSubstr("project p exceeds its quota")));
  Run(site_, restore + "as_snapshot: true target { name: 'p-b' }");
  EXPECT_EQ(InfoOf(site_, "p").used().volume_bytes(), kBytes);
  EXPECT_EQ(InfoOf(site_, "p").used().snapshot_bytes(), kBytes);
  EXPECT_EQ(InfoOf(site_, "p").of_backups().objects(), 0u);
}

TEST_F(BackupProjectsTest, ARestoreHoldsUpTheDeletionOfItsProjectAndServesNoLaterOne) {
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  const BackupJob job = site_.Submit(backup::JobKind::RESTORE, {}, BackUp(site_), "p-a");
  EXPECT_THAT(site_.admin().Call(Parsed<ProjectDeleteRequest>("name: 'p'")).status().ToString(),
              HasSubstr(absl::StrCat("run 'storpoolctl backup job ", job.id(), " cancel'")));
  // As if the job had been created while the deletion was under way.
  const auto remove = Parsed<metadata::Command>("change_project { remove { name: 'p' } }");
  ASSERT_EQ(site_.cluster().metadata().Do(remove).status(), absl::OkStatus());
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  site_.Work();
  EXPECT_THAT(site_.JobNow(job).error(), HasSubstr("has been deleted since"));
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 0u);
}

TEST_F(BackupProjectsTest, TheSnapshotsOfBackupsDoNotFollowTheirVolumeToAnotherProject) {
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  Do<ProjectCreateRequest>(site_, "name: 'q'");
  BackUp(site_);
  Do<ProjectAssignRequest>(site_, "project: 'p' volume: 'a'");
  // The bridge has listed the volume while it was q's.
  Do<SnapshotCreateRequest>(
      site_,
      "volumes { volume: 'a' project: 'q' } tags { name: 'backup-schedule' value: 'often' }");
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 1u);
  EXPECT_EQ(InfoOf(site_, "q").used().objects(), 0u);
}

TEST_F(BackupProjectsTest, AFailoverLeavesOutTheVolumesOfADeletedProject) {
  for (const std::string name : {"p", "q"}) {
    Do<ProjectCreateRequest>(site_, "name: '" + name + "'");
    site_.Create(name + "-db", kBytes);
    BackUp(site_, name + "-db");
    Do<VolumeDeleteRequest>(site_, "name: '" + name + "-db'");
  }
  Do<ProjectDeleteRequest>(site_, "name: 'p'");
  Pass(site_);
  BackupSite second(2, "bbbbbbbb-2", target_.objects());
  target_.Connect(second, {});
  EXPECT_THAT(Try(second, "kind: FAIL_OVER"), HasSubstr("p-db is left out"));
  EXPECT_TRUE(second.admin().Find("q-db").ok());
  EXPECT_THAT(Try(second, "kind: FAIL_OVER volumes: 'p-db'"),
              HasSubstr("project that was deleted"));
  EXPECT_FALSE(second.admin().Find("p-db").ok());
  Run(second, "kind: FAIL_OVER volumes: 'p-db' force: true");
}

TEST_F(BackupProjectsTest, AFailoverBringsAdoptedVolumesAndNoFormerMemberOfAGroup) {
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  for (const char* name : {"p-db", "q-db"}) site_.Create(name, kBytes);
  Run(site_, "kind: BACKUP volumes: ['a', 'p-db', 'q-db']");
  Do<VolumeDeleteRequest>(site_, "name: 'p-db'");
  Do<ProjectDeleteRequest>(site_, "name: 'p'");
  Do<ProjectCreateRequest>(site_, "name: 'q' adopt: true");
  Do<SettingsUpdateRequest>(site_, "settings { trash_retention_seconds: 3600 }");
  Do<VolumeDeleteRequest>(site_, "name: 'q-db'");
  Pass(site_);
  Do<VolumeUndeleteRequest>(site_, "name: 'q-db' rename: 'q-renamed'");
  BackupSite second(2, "bbbbbbbb-2", target_.objects());
  target_.Connect(second, {});
  Run(second, "kind: FAIL_OVER");
  EXPECT_TRUE(second.admin().Find("q-db").ok());
  EXPECT_FALSE(second.admin().Find("p-db").ok());
}

TEST_F(BackupProjectsTest, AFailoverAsksBeforeItServesAnotherProjectOfTheSecondSite) {
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  for (const char* name : {"p-db", "q-db"}) site_.Create(name, kBytes);
  Do<ProjectAssignRequest>(site_, "project: 'p' volume: 'q-db'");
  for (const char* name : {"p-db", "q-db"}) BackUp(site_, name);
  BackupSite second(2, "bbbbbbbb-2", target_.objects());
  target_.Connect(second, {});
  Do<ClusterLevelRaiseRequest>(second, "");
  for (const char* name : {"name: 'p'", "name: 'q'"}) Do<ProjectCreateRequest>(second, name);
  EXPECT_THAT(Try(second, "kind: FAIL_OVER volumes: 'q-db'"), HasSubstr("is of project p"));
  second.Submit(backup::JobKind::FAIL_OVER, {"p-db"});
  EXPECT_THAT(second.admin().Call(Parsed<ProjectDeleteRequest>("name: 'p'")).status().ToString(),
              HasSubstr("failover"));
  Pass(second);
  Do<VolumeDeleteRequest>(second, "name: 'p-db'");
  Do<ProjectDeleteRequest>(second, "name: 'p'");
  Do<ProjectCreateRequest>(second, "name: 'p'");
  EXPECT_THAT(Try(second, "kind: FAIL_OVER volumes: 'p-db'"), HasSubstr("to a former project"));
}

TEST_F(BackupProjectsTest, ARestoreServesNoProjectThatIsCreatedMeanwhile) {
  Write(site_, "a", 0, kBytes);
  const BackupJob job =
      Begin(site_, "kind: RESTORE backup: '" + BackUp(site_) + "' target { name: 'p-a' }");
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  site_.Work();
  EXPECT_THAT(site_.JobNow(job).error(), HasSubstr("was created during this restore"));
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 0u);
}

TEST_F(BackupProjectsTest, NoPrefixCatchesTheNamesOfRestoresAndReplicas) {
  Do<ProjectCreateRequest>(site_, "name: 'p' prefix: 're'");
  Run(site_, "kind: RESTORE backup: '" + BackUp(site_) + "' target { name: 'b' }");
  site_.Create("replica-0123456789abcdef", kBytes);
  site_.Create("replica-2027", kBytes);
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 1u);
}

TEST_F(BackupProjectsTest, AFailoverMeetsNoQuotaAndAFailbackAsksBeforeItServesALaterProject) {
  BackupSite second(2, "bbbbbbbb-2", target_.objects());
  target_.Connect(second, {});
  Do<ClusterLevelRaiseRequest>(second, "");
  Do<ProjectCreateRequest>(second, "name: 'p' settings { volume_bytes: 4096 }");
  Do<ProjectCreateRequest>(site_, "name: 'p' settings { snapshot_bytes: 4096 }");
  site_.Create("p-db", kBytes);
  BackUp(site_, "p-db");
  Run(second, "kind: FAIL_OVER");
  EXPECT_EQ(InfoOf(second, "p").used().volume_bytes(), kBytes);
  const auto fail_back = [&](const std::string& more) {
    Write(second, "p-db");
    Run(second, "kind: SEND_BACK volumes: 'p-db'");
    return Try(site_, "kind: FAIL_BACK volumes: 'p-db' " + more);
  };
  EXPECT_THAT(fail_back(""), HasSubstr("volume p-db has failed back"));
  for (const Volume& snapshot : site_.Snapshots()) {
    if (snapshot.project().empty()) continue;
    Do<VolumeDeleteRequest>(site_, "snapshot: true name: '" + snapshot.name() + "'");
  }
  Do<VolumeDeleteRequest>(site_, "name: 'p-db'");
  Do<ProjectDeleteRequest>(site_, "name: 'p'");
  Do<ProjectCreateRequest>(site_, "name: 'p'");
  EXPECT_THAT(fail_back(""), HasSubstr("older than project p"));
  EXPECT_EQ(InfoOf(site_, "p").used().objects(), 0u);
  EXPECT_THAT(fail_back("force: true"), HasSubstr("the new volume p-db"));
}

}  // namespace
}  // namespace storpool::sim
