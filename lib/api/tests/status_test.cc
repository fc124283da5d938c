// What `status` counts, and what it says of what is wrong.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "lib/api/roles.h"
#include "lib/api/testing/api_fixture.h"
#include "lib/base/fullness.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {
namespace {

class StatusTest : public ApiTest {
 protected:
  absl::StatusOr<StatusAnswer> Status() { return Call<StatusAnswer>(StatusRequest()); }
  void Eject(uint32_t disk, bool bring_back) {
    DiskEjectRequest eject;
    eject.set_disk(disk);
    eject.set_bring_back(bring_back);
    ASSERT_TRUE(Call<ChangeAnswer>(eject).ok());
    cluster.Run(Duration::Seconds(5));
  }
  bool HasReason(const std::string& text) {
    const auto status = Status();
    return status.ok() && std::ranges::count(status->reasons(), text) == 1;
  }
};

TEST_F(StatusTest, TheStatusMissesOnlyWhoHasSomething) {
  Attach(1);
  cluster.client(2).Kill(true);
  cluster.AddNode(4);
  cluster.Run(Duration::Seconds(1));
  cluster.node(4).Kill(true);
  cluster.Run(Duration::Seconds(5));
  EXPECT_FALSE(Call<StatusAnswer>(StatusRequest())->healthy());
  DiskForgetRequest forget;
  forget.set_disk(40);
  ASSERT_TRUE(Call<ChangeAnswer>(forget).ok());
  const auto well = Call<StatusAnswer>(StatusRequest());
  ASSERT_TRUE(well.ok()) << well.status();
  EXPECT_TRUE(well->healthy()) << well->summary();
  EXPECT_EQ(well->clients(), 1u);
  EXPECT_EQ(well->nodes(), 3u);
  cluster.client(1).Kill(true);
  cluster.Run(Duration::Seconds(5));
  const auto missed = Call<StatusAnswer>(StatusRequest());
  ASSERT_EQ(missed->reasons_size(), 1);
  EXPECT_EQ(missed->reasons(0),
            "client 1 is down or cut off: start it, or check its network and log");
}

TEST_F(StatusTest, TheSummaryNamesTheCauseAndThenUnavailableData) {
  for (const uint32_t copies : {2, 1}) {
    TemplateCreateRequest create;
    create.set_name(copies == 1 ? "one" : "unused");
    create.set_replication(copies);
    ASSERT_TRUE(Call<ChangeAnswer>(create).ok());
  }
  ASSERT_TRUE(cluster.CreateVolume("single", "one").ok());
  cluster.Run(Duration::Seconds(5));
  cluster.node(1).Kill(true);
  cluster.Run(Duration::Seconds(5));
  EXPECT_TRUE(Status()->summary().ends_with(
      "; node 1 is down: start it, or check its log; 1 volume is down, 1 volume has fewer copies"))
      << Status()->summary();
  const StatusAnswer status = Status().value();
  EXPECT_EQ(std::ranges::count(status.findings(), "last-copy", &Finding::kind), 0);
}

TEST_F(StatusTest, ASilentClientIsUnhealthyOnlyIfItHasVolumes) {
  Attach(1);
  cluster.client(1).mute = cluster.client(2).mute = true;
  cluster.Run(Duration::Seconds(8));
  EXPECT_TRUE(Status()->healthy());
  cluster.Run(Duration::Seconds(2));
  ASSERT_EQ(Status()->reasons_size(), 1);
  EXPECT_EQ(Status()->findings(0).kind(), "client-silent");
  cluster.client(1).mute = false;
  cluster.Run(Duration::Seconds(1));
  EXPECT_TRUE(Status()->healthy());
}

TEST_F(StatusTest, MirrorsInOneFaultSetAreUnhealthy) {
  const auto move_to = [this](uint32_t node, const std::string& fault_set) {
    cluster.node(node).Kill(true);
    cluster.node(node).fault_set = fault_set;
    cluster.node(node).Start();
    cluster.Run(Duration::Seconds(5));
  };
  move_to(1, "a");
  EXPECT_TRUE(Status()->healthy());
  move_to(2, "a");
  EXPECT_TRUE(HasReason("64 chains of template t have several mirrors in fault set a"))
      << Status()->summary();
  move_to(2, "b");
  EXPECT_TRUE(Status()->healthy());
}

TEST_F(StatusTest, VolumesAndSnapshotsAreCountedApart) {
  ASSERT_TRUE(Call<SnapshotCreateAnswer>(SnapshotOf("v", "s")).ok());
  EXPECT_EQ(Status()->volumes(), 1u);
  EXPECT_EQ(Status()->snapshots(), 1u);
  EXPECT_NE(Status()->summary().find(" 1 volume"), std::string::npos) << Status()->summary();
  cluster.node(1).applies = false;  // it stays, in deletion
  VolumeDeleteRequest remove;
  remove.set_name("s");
  remove.set_snapshot(true);
  ASSERT_TRUE(Call<ChangeAnswer>(remove).ok());
  cluster.Run(Duration::Seconds(1));
  ASSERT_EQ(cluster.state().volumes().size(), 2u);
  EXPECT_EQ(Status()->volumes(), 1u);
  EXPECT_EQ(Status()->snapshots(), 0u);
}

// What was wrong says nothing of what is.
TEST_F(StatusTest, AlarmsAreToldAndDoNotCount) {
  ASSERT_EQ(Status()->alarms_size(), 0);
  ToMetadata alarm;
  alarm.mutable_alarm()->set_text("something is odd");
  cluster.node(2).Say(alarm);
  alarm.mutable_alarm()->set_text("something else is odd");
  cluster.client(1).Say(alarm);
  const auto status = Status();
  ASSERT_TRUE(status.ok()) << status.status();
  EXPECT_TRUE(status->healthy()) << status->summary();
  ASSERT_EQ(status->alarms_size(), 2);
  EXPECT_EQ(status->alarms(0).from(), "node 2");
  EXPECT_EQ(status->alarms(0).text(), "something is odd");
  EXPECT_EQ(status->alarms(1).from(), "client 1");
  EXPECT_LE(status->alarms(1).at_seconds(), cluster.reactor.clock().WallSeconds());
  EXPECT_GE(status->alarms(1).at_seconds(), cluster.reactor.clock().WallSeconds() - 30);
}

TEST_F(StatusTest, ANodeThatIsStoppedIsNoAlarm) {
  const auto restart = [this] {
    cluster.node(2).Start();
    cluster.Run(Duration::Seconds(2));
  };
  ToMetadata leaving;
  leaving.mutable_leaving();
  cluster.node(2).Say(leaving);
  cluster.node(2).Kill(true);
  cluster.Run(Duration::Seconds(1));
  EXPECT_TRUE(HasReason("node 2 is down: start it, or check its log"));
  EXPECT_EQ(Status()->alarms_size(), 0);
  restart();
  cluster.node(2).Kill(true);
  cluster.Run(Duration::Seconds(1));
  ASSERT_EQ(Status()->alarms_size(), 1);
  EXPECT_EQ(Status()->alarms(0).text(), "node 2 does not answer: its disks leave their chains");
  restart();
  ASSERT_EQ(Status()->alarms_size(), 1);
  EXPECT_EQ(Call<ChangeAnswer>(AlarmClearRequest())->generation(), Status()->generation());
  EXPECT_EQ(Status()->alarms_size(), 0);
}

TEST_F(StatusTest, AFullDiskIsAWarningFirst) {
  const auto fill = [this](uint64_t percent) {
    cluster.node(2).stored_bytes = cluster.node(2).disks[0].size_bytes() / 100 * percent;
    cluster.Run(Duration::Seconds(2));
  };
  const std::string way = " % full: delete or trim something, or add disks";
  fill(84);
  EXPECT_EQ(Status()->warnings_size(), 0);
  fill(87);
  EXPECT_TRUE(Status()->healthy()) << Status()->summary();
  ASSERT_EQ(Status()->warnings_size(), 1);
  EXPECT_EQ(Status()->warnings(0), "disk 20 is 86" + way);  // in whole parts
  fill(97);
  EXPECT_FALSE(Status()->healthy());
  EXPECT_EQ(Status()->warnings_size(), 0);
  EXPECT_TRUE(HasReason("disk 20 is 96" + way)) << Status()->summary();
}

TEST(FullnessTest, ReservedSpaceIsNotUsed) {
  constexpr uint64_t kMib = 1 << 20;
  EXPECT_EQ(UsedPercent(100 * kMib, 0, 13 * kMib), 0u);
  EXPECT_EQ(UsedPercent(100 * kMib, 50 * kMib, 13 * kMib), 50u);
  EXPECT_EQ(UsedPercent(100 * kMib, 50 * kMib, 0), 100u);
}

TEST_F(StatusTest, TokensThatNoDiskCanVouchForAreCriticalUntilConfirmed) {
  ASSERT_TRUE(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).ok());
  metadata::Command command;
  command.mutable_create_token()->mutable_token()->set_name("t");
  command.mutable_create_token()->mutable_token()->set_role(ACCESS_ROLE_READ);
  cluster.leader().Propose(command, [](const auto& result) { EXPECT_TRUE(result.ok()); });
  cluster.Run(Duration::Seconds(1));
  const auto is_unverified = [this] {
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
    cluster.Run(Duration::Seconds(8));
    return std::ranges::count(Status()->findings(), "security-unverified", &Finding::kind) > 0;
  };
  cluster.RestoreFrom(cluster.TakeBackup());
  EXPECT_FALSE(is_unverified());
  EXPECT_FALSE(CheckTokensAreCurrent(cluster.leader().state().records()).ok());
  for (uint32_t node = 1; node <= 3; ++node) {
    if (node > 1) cluster.node(node).copies.clear();
    cluster.node(node).Start();
  }
  EXPECT_TRUE(is_unverified());
  cluster.RestartLeader();
  EXPECT_TRUE(is_unverified());
  // Another daemon, whose restore finds every copy.
  for (uint32_t node = 1; node <= 3; ++node) cluster.node(node).Start();
  cluster.Run(Duration::Seconds(3));
  cluster.RestoreFrom(cluster.TakeBackup());
  for (uint32_t node = 1; node <= 3; ++node) cluster.node(node).Start();
  EXPECT_TRUE(is_unverified());
  EXPECT_TRUE(Call<ChangeAnswer>(RollbackConfirmRequest()).ok());
  EXPECT_FALSE(is_unverified());
}

TEST_F(StatusTest, TwoLostCopiesAreMoreThanOne) {
  cluster.node(1).Kill(true);
  cluster.Run(Duration::Seconds(1));
  EXPECT_TRUE(
      HasReason("1 volume has fewer copies: 64 chains of template t lack a mirror: disks 10"));
  cluster.node(2).Kill(true);
  cluster.Run(Duration::Seconds(1));
  const std::string last_copy =
      "1 volume is down to one copy: 64 chains of template t have only one copy: they lack disks "
      "10, 20";
  EXPECT_TRUE(HasReason(last_copy));
  EXPECT_TRUE(Status()->summary().ends_with("; 1 volume is down to one copy"));
  EXPECT_EQ(Call<VolumeStatusAnswer>(VolumeStatusRequest())->volumes(0).reason(),
            "mirrors are missing: disks 10, 20; I/O continues; 64 chains have only one copy");
  // Also while one of them returns.
  cluster.node(2).promotes = false;
  cluster.node(2).Start();
  cluster.Run(Duration::Seconds(2));
  EXPECT_TRUE(HasReason(last_copy));
}

TEST_F(StatusTest, ANodeThatRunsWithoutItsDiskAnswers) {
  cluster.node(2).Kill(true);
  cluster.Run(Duration::Seconds(1));
  cluster.node(2).disks.clear();  // it cannot be opened
  cluster.node(2).Start();
  cluster.Run(Duration::Seconds(1));
  EXPECT_TRUE(
      HasReason("disk 20 is out: node 2 is running without it; see the node's log; restart node 2, "
                "which tests it; or forget it: 'disk 20 forget'"))
      << Status()->summary();
  EXPECT_EQ(Call<DiskListAnswer>(DiskListRequest())->disks(1).disk().state_reason(),
            "node 2 is running without it; see the node's log");
}

TEST_F(StatusTest, TheLastCopyIsToBeKeptNotForgotten) {
  for (const uint32_t node : {1, 2}) {
    cluster.node(node).Kill(true);
    cluster.Run(Duration::Seconds(1));
  }
  ToMetadata failed;
  failed.mutable_disk_failed()->set_disk(30);
  failed.mutable_disk_failed()->set_reason("read error");
  cluster.node(3).Say(failed);
  cluster.Run(Duration::Seconds(2));
  EXPECT_TRUE(
      HasReason("disk 30 is out: read error; restart node 3, which tests it; keep the drive: no "
                "other copy of 64 chains is up"))
      << Status()->summary();
}

TEST_F(StatusTest, ADiskThatIsOutSaysWhoBringsItBack) {
  Eject(10, false);
  EXPECT_TRUE(
      HasReason("disk 10 is out: ejected by an operator; return it to service: 'disk 10 return'; "
                "or forget it: 'disk 10 forget'"));
  Eject(10, true);
  EXPECT_TRUE(Status()->healthy()) << Status()->summary();
  ToMetadata failed;
  failed.mutable_disk_failed()->set_disk(30);
  failed.mutable_disk_failed()->set_reason("read error");
  cluster.node(3).Say(failed);
  cluster.Run(Duration::Seconds(2));
  EXPECT_TRUE(
      HasReason("disk 30 is out: read error; restart node 3, which tests it; or forget it: "
                "'disk 30 forget'"));
}

class DiskCauseTest : public StatusTest {
 protected:
  void Raise(uint32_t level) {
    metadata::Command command;
    command.mutable_raise_cluster_level()->set_to(level);
    ASSERT_TRUE(cluster.Do(command).ok());
  }
  // The kind of the finding about disk 30, and whether a remedy is about its journal.
  std::string Judged() {
    cluster.Run(Duration::Seconds(1));
    const auto status = Status();
    for (const Finding& finding : status->findings()) {
      if (finding.subject() != "disk 30") continue;
      const bool of_journal = std::ranges::any_of(finding.remedies(), [](const auto& remedy) {
        return remedy.text().find("journal") != std::string::npos;
      });
      return finding.kind() + (of_journal ? " journal" : "");
    }
    return "";
  }
  // No `reason`: as a released node reports it.
  std::string JudgedAfter(const std::string& text, const char* reason) {
    cluster.node(3).Kill(false);
    cluster.node(3).Start();
    cluster.Run(Duration::Seconds(5));
    EXPECT_EQ(disk().state(), Disk::UP);
    EXPECT_FALSE(disk().has_state_cause());
    ToMetadata message;
    DiskFailed& failed = *message.mutable_disk_failed();
    failed.set_disk(30);
    failed.set_reason(text);
    if (reason != nullptr) failed.mutable_cause()->set_reason(reason);
    cluster.node(3).Say(message);
    return Judged();
  }
  const Disk& disk() { return cluster.state().FindDisk(30)->disk(); }

  const std::vector<std::pair<std::string, std::string>> released_ = {
      {"it is locked: no key", "disk-locked"},
      {"disk 30 failed: it is slow: a read", "disk-slow"},
      {"disk 30 failed: its node is slow: it reacts", "node-slow"},
      {"disk 30 failed: the file system or thin pool under it is full (x)", "backing-full"},
      {"disk 30 failed: its journal: read error", "disk-failed journal"}};
};

TEST_F(DiskCauseTest, WordsInAPathDoNotCount) {
  Raise(model::kCausesLevel);
  for (const auto& [words, kind] : released_) {
    EXPECT_EQ(JudgedAfter(words + "/drive: read error", ""), "disk-failed") << words;
  }
  EXPECT_EQ(JudgedAfter("other words", reasons::kBackingFull), "backing-full");
  cluster.RestartLeader();
  EXPECT_EQ(disk().state_cause().reason(), reasons::kBackingFull);
}

TEST_F(DiskCauseTest, BelowItsLevelTheCauseIsNotStoredAndReleasedWordsCount) {
  Raise(model::kCausesLevel - 1);
  for (const auto& [words, kind] : released_) EXPECT_EQ(JudgedAfter(words, nullptr), kind);
  EXPECT_EQ(JudgedAfter("it is slow: a read", reasons::kDiskSlow), "disk-slow");
  EXPECT_FALSE(disk().has_state_cause());
  metadata::Command command;
  command.mutable_change_members()->add_disks_out()->mutable_cause();
  EXPECT_FALSE(cluster.Do(command).ok());
}

TEST_F(StatusTest, ADiskSaysSinceWhenItIsDown) {
  EXPECT_EQ(Call<DiskListAnswer>(DiskListRequest())->disks(0).down_since_seconds(), 0);
  const int64_t before = cluster.reactor.clock().WallSeconds();
  cluster.node(1).Kill(true);
  cluster.Run(Duration::Seconds(5));
  const auto list = Call<DiskListAnswer>(DiskListRequest());
  EXPECT_GE(list->disks(0).down_since_seconds(), before);
  EXPECT_LE(list->disks(0).down_since_seconds(), before + 2);
  EXPECT_EQ(list->disks(1).down_since_seconds(), 0);
}

// So that nobody has to ask a second time for the number that goes with an answer.
TEST_F(StatusTest, AnswersSayOfWhichConfigurationTheyAre) {
  const uint64_t now = cluster.state().cluster().generation();
  EXPECT_EQ(Call<ServiceListAnswer>(ServiceListRequest())->generation(), now);
  EXPECT_EQ(Call<DiskListAnswer>(DiskListRequest())->generation(), now);
  EXPECT_EQ(Call<PlacementGroupListAnswer>(PlacementGroupListRequest())->generation(), now);
  EXPECT_EQ(Call<TemplateListAnswer>(TemplateListRequest())->generation(), now);
  EXPECT_EQ(Call<RelocatorStatusAnswer>(RelocatorStatusRequest())->generation(), now);
  EXPECT_EQ(Call<RelocatorDisksAnswer>(RelocatorDisksRequest())->generation(), now);
  EXPECT_EQ(Call<TaskListAnswer>(TaskListRequest())->generation(), now);
  EXPECT_EQ(Call<AttachListAnswer>(AttachListRequest())->generation(), now);
  EXPECT_EQ(Call<ClientStatusAnswer>(ClientStatusRequest())->generation(), now);
  VolumeInfoRequest info;
  info.set_name("v");
  EXPECT_EQ(Call<VolumeInfoAnswer>(info)->generation(), now);
  VolumeDescribeRequest describe;
  describe.set_name("v");
  EXPECT_EQ(Call<VolumeDescribeAnswer>(describe)->generation(), now);
}

TEST_F(StatusTest, TheLevelIsRaisedOnceNobodyHoldsItBack) {
  cluster.client(2).Kill(false);
  cluster.client(2).cluster_level_max = 0;
  cluster.client(2).Start();
  cluster.Run(Duration::Millis(200));
  const auto held = Call<ClusterLevelAnswer>(ClusterLevelRequest());
  ASSERT_TRUE(held.ok()) << held.status();
  EXPECT_EQ(held->level(), 1u);
  ASSERT_EQ(held->held_back_by_size(), 1);
  EXPECT_EQ(held->held_back_by(0), "client 2");
  EXPECT_TRUE(absl::IsFailedPrecondition(Call<ChangeAnswer>(ClusterLevelRaiseRequest()).status()));

  cluster.client(2).Kill(false);
  cluster.client(2).cluster_level_max = held->level_max();
  cluster.client(2).Start();
  cluster.Run(Duration::Millis(200));
  const auto raised = Call<ChangeAnswer>(ClusterLevelRaiseRequest());
  ASSERT_TRUE(raised.ok()) << raised.status();
  EXPECT_EQ(Call<ClusterLevelAnswer>(ClusterLevelRequest())->level(), held->level_max());
}

TEST_F(StatusTest, AFindingIsKnownFromItsOnsetUntilItEnds) {
  const int64_t began = cluster.clock.WallSeconds();
  cluster.node(1).stored_bytes = cluster.node(1).disks[0].size_bytes() / 100 * 87;
  cluster.Run(Duration::Seconds(1));
  admin->NoteOnsets();
  cluster.Run(Duration::Seconds(30));
  EXPECT_LE(Status()->findings(0).since_seconds(), began + 2);
  const uint64_t stored_bytes = std::exchange(cluster.node(1).stored_bytes, 0);
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(Status()->findings_size(), 0);
  cluster.node(1).stored_bytes = stored_bytes;
  cluster.Run(Duration::Seconds(1));
  EXPECT_GT(Status()->findings(0).since_seconds(), began + 30);
}

TEST_F(StatusTest, GrowthWarnsOnceItHasLastedADay) {
  const auto pass = [this](int64_t hours) {
    cluster.clock.AdvanceTo(cluster.clock.Now() + Duration::Seconds(hours * 3600));
    for (uint32_t id = 1; id <= 3; ++id) {
      cluster.node(id).stored_bytes += cluster.node(id).disks[0].size_bytes() / 240 * hours;
    }
    cluster.Run(Duration::Seconds(5));
  };
  cluster.Run(Duration::Seconds(2));
  EXPECT_FALSE(Status()->capacity().has_full_in_seconds());
  EXPECT_EQ(Status()->capacity().provisioned_bytes(), uint64_t{3} << 30);
  pass(12);
  EXPECT_NEAR(Status()->capacity().full_in_seconds() / 3600, 228, 1);
  EXPECT_EQ(Status()->warnings_size(), 0);
  pass(13);
  EXPECT_EQ(Status()->findings(0).kind(), "cluster-filling");
}

TEST_F(StatusTest, TheFirstDiskToFillDecides) {
  cluster.Run(Duration::Seconds(2));
  const uint64_t size = cluster.node(1).disks[0].size_bytes();
  cluster.clock.AdvanceTo(cluster.clock.Now() + Duration::Seconds(86400));
  cluster.node(1).stored_bytes = size / 4;
  cluster.Run(Duration::Seconds(5));
  EXPECT_NEAR(Status()->capacity().full_in_seconds(), 3 * 86400, 3600);
  EXPECT_EQ(Call<TemplateListAnswer>(TemplateListRequest())->templates(0).free_bytes(),
            size / 4 * 3);
}

TEST_F(StatusTest, TooLittleSpaceToRebuildANodeIsAWarning) {
  cluster.AddNode(4);
  cluster.Run(Duration::Seconds(2));
  ASSERT_EQ(Status()->findings_size(), 1);
  EXPECT_EQ(Status()->findings(0).kind(), "disk-unused");
  PlacementGroupUpdateRequest add;
  add.set_name("default");
  add.add_add_disks(40);
  ASSERT_TRUE(Call<ChangeAnswer>(add).ok());
  const auto warnings_at = [this](uint64_t percent) {
    cluster.Run(Duration::Seconds(60));
    for (uint32_t id = 1; id <= 4; ++id)
      cluster.node(id).stored_bytes = cluster.node(id).disks[0].size_bytes() / 100 * percent;
    cluster.Run(Duration::Seconds(2));
    return Status()->warnings_size();
  };
  EXPECT_EQ(warnings_at(70), 0);
  ASSERT_EQ(warnings_at(73), 1);
  EXPECT_EQ(Status()->findings(0).kind(), "rebuild-space");
}

TEST_F(StatusTest, AlarmsAreAcknowledgedOneByOneOrAll) {
  cluster.leader().AddAlarm("node 1", "one");
  cluster.leader().AddAlarm("node 1", "two");
  AlarmAcknowledgeRequest request;
  request.set_number(3);
  EXPECT_TRUE(absl::IsNotFound(Call<ChangeAnswer>(request).status()));
  request.set_number(Status()->alarms(1).number());
  ASSERT_TRUE(Call<ChangeAnswer>(request).ok());
  EXPECT_FALSE(Status()->alarms(0).acknowledged());
  EXPECT_TRUE(Status()->alarms(1).acknowledged());
  ASSERT_TRUE(Call<ChangeAnswer>(AlarmAcknowledgeRequest()).ok());
  EXPECT_TRUE(Status()->alarms(0).acknowledged());
}

}  // namespace
}  // namespace storpool::api
