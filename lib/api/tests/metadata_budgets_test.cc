// What projects may make metadata store, each and together.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/tenants.h"
#include "lib/metadata/state/access/metadata_budget.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

using testing::HasSubstr;

constexpr int64_t kSmallRoomBytes = 4 << 20;

class BudgetsTest : public testing::Test, protected Tenants {
 protected:
  explicit BudgetsTest(uint32_t level = model::kClusterLevelMax) : Tenants(level) {
    for (const uint32_t node : {1u, 2u}) SetDiskSize(node, 32 * kSmallRoomBytes);
  }
  void SetDiskSize(uint32_t node, uint64_t size_bytes) {
    cluster.node(node).Kill(true);
    cluster.node(node).disks[0].set_size_bytes(size_bytes);
    cluster.node(node).Start();
    cluster.Run(Duration::Seconds(10));
  }
  const metadata::Records& records() { return cluster.state().records(); }
  int64_t Used(const std::string& project = "acme") {
    return metadata::MetadataUseOf(records(), project).all;
  }
  int64_t StoredBytes() {
    int64_t bytes = 0;
    const auto add = [&bytes](std::string_view key, std::string_view value) {
      bytes += std::ssize(key) + std::ssize(value);
      return true;
    };
    EXPECT_TRUE(cluster.store.Scan("", add).ok());
    return bytes;
  }
  static std::string TagsText(int count, size_t value_bytes = 199) {
    std::string text;
    for (int i = 0; i < count; ++i) {
      absl::StrAppend(&text, " tags { name: 't", i, "' value: '", std::string(value_bytes, 'v'),
                      "' }");
    }
    return text;
  }
  // Repeats the request until it is refused, which must be for a budget. Returns the message.
  std::string Fill(const std::string& method, const std::string& text,
                   const std::string& token = "acme") {
    absl::Status status;
    for (int i = 0; i < 5000 && status.ok(); ++i) status = Ask(method, text, token).status();
    EXPECT_EQ(ErrorReason(status), reasons::kMetadataBudgetExceeded) << status;
    return std::string(status.message());
  }
};

TEST_F(BudgetsTest, TheDefaultsFollowTheRoomOfMostNodes) {
  EXPECT_THAT(
      Must("ProjectList", "name: 'acme'"),
      testing::AllOf(HasSubstr("budget_bytes: 524288"), HasSubstr("budget_bytes: 1572864")));
  EXPECT_THAT(Must("ProjectList", "", "acme"), testing::Not(HasSubstr("shared_metadata")));
  SetDiskSize(1, uint64_t{10} << 30);
  EXPECT_EQ(metadata::SharedMetadataBudget(records()), 120u << 20);
}

TEST_F(BudgetsTest, HundredsOfOrdinaryObjectsFitAndAreCountedInFull) {
  const int64_t stored = StoredBytes(), used = Used();
  for (int i = 0; i < 300; ++i) {
    const std::string name = absl::StrCat("'acme-", i, "'");
    Must("VolumeCreate", "size_bytes: 4096 name: " + name + TagsText(5, 20), "acme");
    Must("SnapshotCreate", "volumes { volume: " + name + " }" + TagsText(5, 20), "acme");
    Must("Attach", "client: 1 volume: " + name, "acme");
  }
  EXPECT_GE(Used() - used, StoredBytes() - stored);
  const int64_t counted = Used();
  cluster.StopLeader();
  cluster.StartLeader();
  EXPECT_EQ(Used(), counted);
}

TEST_F(BudgetsTest, NoWayToGrowPassesTheBudget) {
  std::string group;
  for (int i = 0; i < 20; ++i) {
    Must("VolumeCreate", absl::StrCat("size_bytes: 4096 name: 'acme-", i, "'"), "acme");
    absl::StrAppend(&group, " volumes { volume: 'acme-", i, "' }");
  }
  EXPECT_THAT(Refusal("SnapshotCreate", group + TagsText(256)), HasSubstr("metadata budget"));
  EXPECT_THAT(Fill("VolumeCreate", "size_bytes: 4096" + TagsText(256)),
              HasSubstr("storpoolctl project acme update metadataBudget SIZE"));
  Fill("VolumeCreate", "base_on: 'acme-0'" + TagsText(20));
  Fill("SnapshotCreate", "volumes { volume: 'acme-0' }");
  EXPECT_THAT(Refusal("VolumeUpdate", "name: 'acme-1'" + TagsText(20)), HasSubstr("budget"));
  EXPECT_LE(Used(), kSmallRoomBytes / 8);
  EXPECT_THAT(Refusal("VolumeCreate", "size_bytes: 4096 name: 'acme-1'"),
              HasSubstr("ALREADY_EXISTS"));
  Must("VolumeCreate", "size_bytes: 4096", "other");
  Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 600000 }");
  Must("VolumeUpdate", "name: 'acme-1'" + TagsText(20), "acme");
}

TEST_F(BudgetsTest, RacingRequestsNeverExceedTheBudget) {
  std::vector<Result> results(30);
  for (Result& result : results) {
    Begin(*RequestOf("VolumeCreate", "size_bytes: 4096" + TagsText(256)), "acme", result);
  }
  cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(std::ranges::count_if(results, [](const auto& one) { return one && one->ok(); }), 9);
}

TEST_F(BudgetsTest, ProjectsTogetherMeetTheSharedBudgetAndASmallOneKeepsItsShare) {
  Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 100000000 }");
  const std::string large = "size_bytes: 4096" + TagsText(256);
  EXPECT_THAT(Fill("VolumeCreate", large), HasSubstr("mgmtConfig sharedMetadataBudget SIZE"));
  Fill("VolumeCreate", large, "other");
  EXPECT_GT(Used("other"), kSmallRoomBytes / 32);
  EXPECT_LE(Used() + Used("other"), kSmallRoomBytes / 2);
  Must("SettingsUpdate", "settings { shared_metadata_budget_bytes: 3000000 }");
  Must("VolumeCreate", large, "acme");
}

class BudgetsAtLevel5Test : public BudgetsTest {
 protected:
  BudgetsAtLevel5Test() : BudgetsTest(5) {}
};

TEST_F(BudgetsAtLevel5Test, AProjectThatTheUpgradeFindsOverItsBudgetKeepsWorking) {
  for (int i = 0; i < 40; ++i) {
    Must("VolumeCreate", absl::StrCat("size_bytes: 8192 name: 'acme-", i, "'", TagsText(256)),
         "acme");
  }
  Must("SnapshotCreate", "volumes { volume: 'acme-0' name: 'acme-s' }", "acme");
  EXPECT_THAT(Refusal("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 1 }", ""),
              HasSubstr("level 6"));
  Must("ClusterLevelRaise", "");
  EXPECT_THAT(Refusal("VolumeCreate", "size_bytes: 4096"), HasSubstr("metadata budget"));
  for (const auto& [method, text] : std::vector<std::pair<std::string, std::string>>{
           {"VolumeRevert", "name: 'acme-0' to_snapshot: 'acme-s'"},
           {"VolumeUpdate", "name: 'acme-0' size_bytes: 4096 shrink_ok: true"},
           {"VolumeUpdate", "name: 'acme-0' size_add_bytes: 1048576 limits { iops: 100 }"},
           {"VolumeUpdate", "name: 'acme-0' template_name: 't' tags { name: 't1' }"},
           {"VolumeUpdate", "name: 'acme-0' tags { name: 't2' value: 'short' }"},
           {"Attach", "volume: 'acme-0' client: 1"},
           {"Reassign", "entries { volume: 'acme-1' rw: 1 }"},
           {"Detach", "volume: 'acme-0' client: 1"},
           {"VolumeDelete", "name: 'acme-2'"},
           {"VolumeUndelete", "name: 'acme-2'"},
           {"VolumeDelete", "name: 'acme-2'"},
           {"TrashPurge", "all: true"}}) {
    Must(method, text, "acme");
  }
  Must("VolumeCreate", "name: 'acme-x' size_bytes: 4096 template_name: 't'" + TagsText(256));
  Must("VolumeCreate", "size_bytes: 4096", "other");
}

TEST_F(BudgetsTest, UseFollowsAVolumeToItsOwnerAndEndsWithIt) {
  const int64_t empty = Used();
  Must("VolumeCreate", "name: 'plain' size_bytes: 4096 template_name: 't'");
  Must("Attach", "volume: 'plain' client: 1");
  EXPECT_EQ(Used(), empty);
  Must("ProjectAssign", "project: 'acme' volume: 'plain'");
  EXPECT_GE(metadata::MetadataUseOf(records(), "acme").of_sessions,
            metadata::kAttachmentOverheadBytes);
  Must("Detach", "volume: 'plain' client: 1");
  Must("VolumeDelete", "name: 'plain'", "acme");
  EXPECT_GT(Used(), empty);
  Must("TrashPurge", "all: true", "acme");
  EXPECT_EQ(Used(), empty);
}

TEST_F(BudgetsTest, TheTargetsAndInitiatorsOfAProjectCount) {
  Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
  Must("IscsiChange", "commands { create_initiator { initiator: 'iqn.a' } }");
  Must("ProjectAssign", "project: 'acme' initiator: 'iqn.a'");
  for (const std::string command :
       {"create_target: 'acme-v'", "add_initiator_network { of: 'iqn.a' net: '10.0.0.0/24' }"}) {
    const int64_t before = Used();
    Must("IscsiChange", "commands { " + command + " }", "acme");
    EXPECT_GT(Used(), before) << command;
  }
}

TEST_F(BudgetsTest, WhatAHostReportsIsBounded) {
  absl::Status status;
  metadata::Command keep, report;
  for (int i = 0; i < 256; ++i) {
    keep.mutable_keep_reservations()->mutable_reservations()->add_registrations()->set_initiator(
        std::string(200, 'i'));
  }
  for (int i = 0; i < 12; ++i) {
    Must("VolumeCreate", absl::StrCat("size_bytes: 4096 name: 'acme-", i, "'"), "acme");
    Must("Attach", absl::StrCat("client: 1 volume: 'acme-", i, "'"), "acme");
  }
  for (const auto& [key, record] : std::map(records().attachments.all())) {
    metadata::AttachmentChanged& change = *report.mutable_attachment_changed();
    change.set_volume(key.first);
    change.set_client(1);
    change.set_generation(record.attachment().generation());
    change.set_attached(true);
    change.set_device(std::string(8000, 'd'));
    EXPECT_EQ(cluster.Do(report).status(), absl::OkStatus());
    EXPECT_LT(records().attachments.Find(key)->ByteSizeLong(), 1000u);
    keep.mutable_keep_reservations()->set_volume(key.first);
    keep.mutable_keep_reservations()->set_client(1);
    keep.mutable_keep_reservations()->set_generation(change.generation());
    status = cluster.Do(keep).status();
  }
  EXPECT_EQ(ErrorReason(status), reasons::kMetadataBudgetExceeded) << status;
  EXPECT_LE(Used(), kSmallRoomBytes / 8);
}

TEST_F(BudgetsTest, AJoinTokenAdmitsNoMoreHostsThanFit) {
  Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 5000 }");
  const auto join = [this](const std::string& name) {
    metadata::Command command;
    RestrictedJoinRequest& request = *command.mutable_change_restriction()->mutable_join();
    request.set_name(name);
    request.set_token_digest(std::string(32, name[0]));
    request.mutable_claim()->mutable_restriction()->set_project("acme");
    request.mutable_claim()->mutable_restriction()->set_project_id(
        metadata::FindProject(cluster.state(), "acme")->id());
    return cluster.Do(command).status();
  };
  EXPECT_EQ(join("a"), absl::OkStatus());
  EXPECT_EQ(ErrorReason(join("b")), reasons::kMetadataBudgetExceeded);
}

TEST_F(BudgetsTest, ScheduledSnapshotsGoOnInAFullProjectButNotWithoutEnd) {
  const std::string scheduled =
      "volumes { volume: 'acme-v' } tags { name: 'backup-schedule' value: 'daily' }" + TagsText(50);
  for (int round = 0; round < 3; ++round) {
    Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
    Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 1 }");
    Fill("SnapshotCreate", scheduled, "");
    EXPECT_NEAR(static_cast<double>(Used()), kSmallRoomBytes / 32.0, 15000);
    Must("VolumeDelete", "name: 'acme-v' skip_trash: true", "acme");
    Must("ProjectUpdate", "name: 'acme' settings { metadata_budget_bytes: 0 }");
  }
  EXPECT_THAT(Refusal("VolumeCreate", "size_bytes: 4096"), HasSubstr("of deleted volumes"));
}

TEST_F(BudgetsTest, DeletionsThatWaitForADiskAreBounded) {
  cluster.node(3).drops = false;
  absl::Status status;
  for (int i = 0; i < 2000 && status.ok(); ++i) {
    status = Ask("VolumeCreate", "name: 'acme-v' size_bytes: 4096").status();
    if (status.ok()) Must("VolumeDelete", "name: 'acme-v' skip_trash: true", "acme");
  }
  EXPECT_THAT(status.ToString(), HasSubstr("have not finished"));
  cluster.node(3).drops = true;
  SetDiskSize(3, 32 * kSmallRoomBytes);
  Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
}

TEST_F(BudgetsTest, AProjectsManyRequestsDisplaceOnlyItsOwn) {
  const std::string once = "name: 'other-v' size_bytes: 4096 request_id: 'once'";
  Must("VolumeCreate", once, "other");
  Must("VolumeCreate", "name: 'acme-v' size_bytes: 4096", "acme");
  const int64_t stored = StoredBytes();
  for (int i = 0; i < 1000; ++i) {
    Must("VolumeUpdate",
         absl::StrCat("name: 'acme-v' request_id: '", std::string(120, 'r'), i, "'"), "acme");
  }
  EXPECT_LE(StoredBytes() - stored, kSmallRoomBytes / 32);
  EXPECT_TRUE(records().done.contains({"acme", std::string(120, 'r') + "999"}));
  Must("VolumeCreate", once, "other");
}

}  // namespace
}  // namespace storpool::api
