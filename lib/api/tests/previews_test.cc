// Dry runs and bound changes, in cases whose effects are known beforehand. tests/history compares
// them with the real changes of every method.
#include <gmock/gmock.h>

#include "absl/strings/str_cat.h"
#include "lib/api/testing/tenants.h"
#include "lib/api/wrapped_changes.h"
#include "lib/base/reasons.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class PreviewsTest : public testing::Test, protected Tenants {
 protected:
  void Create(const std::string& name) {
    Must("VolumeCreate", "name: '" + name + "' template_name: 't' size_bytes: 4096");
  }
  DryRunAnswer DryRun(const std::string& method, const std::string& text,
                      const std::string& token = "") {
    const uint64_t version = cluster.state().version();
    const absl::StatusOr<std::string> given = Ask(DryRunOf(*RequestOf(method, text)), token);
    EXPECT_EQ(given.status(), absl::OkStatus());
    EXPECT_EQ(cluster.state().version(), version);
    DryRunAnswer answer;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(given.value_or(""), &answer));
    return answer;
  }
  // The fields only of what is changed.
  std::vector<std::string> Effects(const std::string& method, const std::string& text,
                                   const std::string& token = "") {
    cluster.Run(Duration::Seconds(2));
    std::vector<std::string> lines;
    const DryRunAnswer answer = DryRun(method, text, token);
    for (const Effect& one : answer.effects()) {
      lines.push_back(
          absl::StrCat(Effect::Action_Name(one.action()), " ", one.kind(), " ", one.name()));
      if (one.action() != Effect::CHANGED) continue;
      for (const Effect::Field& field : one.fields()) lines.back() += " " + field.name();
    }
    return lines;
  }
  absl::Status Bound(const std::string& method, const std::string& text,
                     const std::string& digest) {
    return Ask(BoundChangeOf(*RequestOf(method, text), digest), "").status();
  }
};

TEST_F(PreviewsTest, ADeletionNamesEveryBoundSnapshotThatGoesWithIt) {
  Create("origin");
  for (const std::string name : {"old", "new"}) {
    Must("SnapshotCreate", "bind: true volumes { volume: 'origin' name: '" + name + "' }");
  }
  Must("VolumeCreate", "name: 'clone' parent: 'new'");
  EXPECT_THAT(Effects("VolumeDelete", "name: 'origin'"),
              ElementsAre("CHANGED volume origin inTrash"));
  Must("VolumeDelete", "name: 'origin' skip_trash: true");
  EXPECT_THAT(
      Effects("VolumeDelete", "name: 'clone' skip_trash: true"),
      ElementsAre("DESTROYED snapshot old", "DESTROYED snapshot new", "DESTROYED volume clone"));
}

TEST_F(PreviewsTest, WhatClientsMustFinishIsIncluded) {
  Create("acme-a");
  Must("Attach", "volume: 'acme-a' client: 1");
  EXPECT_THAT(Effects("Detach", "volume: 'acme-a' all: true"),
              ElementsAre("DESTROYED attachment acme-a at client 1"));
  EXPECT_THAT(Effects("SnapshotCreate", "volumes { volume: 'acme-a' }"),
              ElementsAre("CREATED snapshot "));
  EXPECT_THAT(Effects("VolumeCreate", "name: 'acme-b' base_on: 'acme-a'", "acme"),
              ElementsAre("CREATED volume acme-b"));
  Must("TemplateCreate", "name: 'two' replication: 2");
  EXPECT_THAT(Effects("VolumeUpdate", "name: 'acme-a' template_name: 'two'"),
              ElementsAre("CHANGED volume acme-a replication template"));
}

TEST_F(PreviewsTest, ARevertIsBoundToItsSnapshot) {
  Create("a");
  const std::string take = "volumes { volume: 'a' name: 's' }",
                    revert = "name: 'a' to_snapshot: 's'";
  Must("SnapshotCreate", take);
  EXPECT_THAT(Effects("VolumeRevert", revert), ElementsAre("CHANGED volume a data"));
  const std::string digest = DryRun("VolumeRevert", revert).digest();
  Must("VolumeDelete", "name: 's' snapshot: true");
  Must("SnapshotCreate", take);
  EXPECT_EQ(ErrorReason(Bound("VolumeRevert", revert, digest)), reasons::kEffectsChanged);
}

TEST_F(PreviewsTest, OnlyOtherEffectsRefuseABoundChange) {
  Create("a");
  cluster.Run(Duration::Seconds(2));
  const std::string take = "volumes { volume: 'a' }", remove = "name: 'a'";
  const std::string of_take = DryRun("SnapshotCreate", take).digest();
  const std::string of_remove = DryRun("VolumeDelete", remove).digest();
  Create("b");
  EXPECT_EQ(Bound("SnapshotCreate", take, of_take), absl::OkStatus());
  Must("VolumeUpdate", "name: 'a' rename: 'c'");
  Create("a");
  EXPECT_EQ(ErrorReason(Bound("VolumeDelete", remove, of_remove)), reasons::kEffectsChanged);
  EXPECT_THAT(Bound("VolumeDelete", remove, "").ToString(), HasSubstr("needs the whole digest"));
  EXPECT_EQ(cluster.state().FindVolume("a").status(), absl::OkStatus());
}

TEST_F(PreviewsTest, ACommandOnItsWayIntoTheLogCounts) {
  Create("a");
  cluster.Run(Duration::Seconds(2));
  const std::unique_ptr<Message> remove = RequestOf("VolumeDelete", "name: 'a' skip_trash: true");
  const std::string digest = DryRun("VolumeDelete", remove->ShortDebugString()).digest();
  Result taken, removed;
  Begin(*RequestOf("SnapshotCreate", "bind: true volumes { volume: 'a' name: 's' }"), "", taken);
  ASSERT_FALSE(cluster.state().FindVolume("s").ok());
  Begin(BoundChangeOf(*remove, digest), "", removed);
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(ErrorReason(removed.value_or("").status()), reasons::kEffectsChanged);
  EXPECT_EQ(cluster.state().FindVolume("s").status(), absl::OkStatus());
}

TEST_F(PreviewsTest, ATenantSeesOnlyItsOwnObjectsAndNeedsTheRightsOfTheChange) {
  Create("image");
  Must("SnapshotCreate", "bind: true volumes { volume: 'image' name: 'secret' }");
  Must("VolumeCreate", "name: 'acme-a' parent: 'secret'");
  Must("VolumeDelete", "name: 'image' skip_trash: true");
  const std::string remove = "name: 'acme-a' skip_trash: true";
  EXPECT_THAT(Effects("VolumeDelete", remove),
              ElementsAre("DESTROYED snapshot secret", "DESTROYED volume acme-a"));
  EXPECT_THAT(Effects("VolumeDelete", remove, "acme"), ElementsAre("DESTROYED volume acme-a"));
  EXPECT_FALSE(DryRun("VolumeDelete", remove, "acme").has_survival());
  EXPECT_TRUE(
      absl::IsNotFound(Ask(DryRunOf(*RequestOf("VolumeDelete", remove)), "other").status()));
  EXPECT_TRUE(absl::IsPermissionDenied(Ask(DryRunOf(AccessLockRequest()), "acme").status()));
}

TEST_F(PreviewsTest, ItSaysWhatTheClusterWouldSurvive) {
  Must("TemplateCreate", "name: 'single' replication: 1");
  Create("a");
  cluster.Run(Duration::Seconds(2));
  const std::string create = "name: 'b' size_bytes: 4096 template_name: ";
  EXPECT_TRUE(DryRun("VolumeCreate", create + "'t'").survival().any_disk());
  EXPECT_FALSE(DryRun("VolumeCreate", create + "'single'").survival().any_disk());
}

TEST_F(PreviewsTest, AMethodWithoutADryRunSaysSoAndIsNotRun) {
  const uint64_t version = cluster.state().version();
  const BoundChangeRequest nested = BoundChangeOf(MetadataRescanRequest(), std::string(32, '0'));
  for (const std::unique_ptr<Message>& request :
       {RequestOf("ClusterShutdown", ""), RequestOf("RollbackConfirm", ""), RequestOf("Status", ""),
        std::unique_ptr<Message>(new BoundChangeRequest(nested))}) {
    EXPECT_THAT(Ask(DryRunOf(*request), "").status().ToString(), HasSubstr("has no dry run"));
    EXPECT_THAT(Ask(BoundChangeOf(*request, nested.digest()), "").status().ToString(),
                HasSubstr("has no dry run"));
  }
  EXPECT_EQ(cluster.state().version(), version);
}

}  // namespace
}  // namespace storpool::api
