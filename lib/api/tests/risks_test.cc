// Data that would not survive the loss of a host or site, and the acceptance of that.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/api/testing/losses_fixture.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class RisksTest : public LossesFixture {};

TEST_F(RisksTest, AnAcceptedRiskDoesNotCoverClonesInOtherTemplates) {
  LayOut("---");
  ASSERT_EQ(Change<TemplateCreateRequest>("name: 'u' replication: 1 place_all: 'default'"),
            absl::OkStatus());
  ASSERT_TRUE(cluster.CreateVolume("w", "u").ok());
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u' host: true"), absl::OkStatus());
  ASSERT_TRUE(cluster.Snapshot({"w"}).ok());
  Settle();
  EXPECT_EQ(Risk(), "");
  ASSERT_EQ(Clone("name: 'k' parent: 's-w' template_name: 'default'"), absl::OkStatus());
  EXPECT_THAT(Risk(), HasSubstr("k of template default would lose data"));
  EXPECT_THAT(Status().DebugString(), HasSubstr("storpoolctl volume k rebase"));
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'default' host: true"), absl::OkStatus());
  EXPECT_EQ(Risk(), "");
}

TEST_F(RisksTest, TheTrashCountsAndAnEmptyTemplateIsNoEmergency) {
  LayOut("----");
  ASSERT_EQ(Change<PlacementGroupUpdateRequest>("name: 'g' add_disks: 401"), absl::OkStatus());
  ASSERT_EQ(Change<TemplateCreateRequest>(
                "name: 'u' replication: 1 place_head: 'g' place_all: 'g' place_tail: 'g'"),
            absl::OkStatus());
  EXPECT_TRUE(WhatIf("hosts: 'd'")->survives());
  EXPECT_THAT(WhatIf("hosts: 'd'")->causes(), ElementsAre(HasSubstr("template u would be down")));
  cluster.node(4).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  const StatusAnswer status = Status();
  EXPECT_EQ(std::ranges::count(status.findings(), Finding::CRITICAL, &Finding::severity), 0);
  EXPECT_THAT(status.reasons(), testing::Contains(HasSubstr("template u has no data")));
  cluster.node(4).Start();
  Settle();

  metadata::Command keep;
  keep.mutable_update_settings()->set_trash_retention_seconds(3600);
  ASSERT_EQ(cluster.Do(keep).status(), absl::OkStatus());
  ASSERT_TRUE(cluster.CreateVolume("w", "u").ok());
  ASSERT_EQ(Change<VolumeDeleteRequest>("name: 'w'"), absl::OkStatus());
  const WhatIfAnswer answer = WhatIf("hosts: 'd'").value();
  ASSERT_EQ(answer.lose_data(), 1u);
  EXPECT_THAT(answer.volumes(0).name(), testing::StartsWith("*"));
  EXPECT_THAT(Status().survival().except(), ElementsAre("host d"));
  EXPECT_EQ(Risk(), "");
  const StatusAnswer later = Status();
  EXPECT_EQ(std::ranges::count(later.findings(), "trash-at-risk", &Finding::kind), 1);
  EXPECT_THAT(
      Call<MaintenanceStatusAnswer>(Parsed<MaintenanceStatusRequest>("node: 4"))->obstacles(),
      testing::Contains(HasSubstr("in the trash needs this node")));
}

TEST_F(RisksTest, TheRemedyOfARiskTakesNoCopyAway) {
  LayOut("---");
  ASSERT_EQ(Change<TemplateCreateRequest>("name: 'u' replication: 1 place_all: 'default'"),
            absl::OkStatus());
  ASSERT_TRUE(cluster.CreateVolume("w", "u").ok());
  ASSERT_EQ(Change<TemplateUpdateRequest>("name: 'u' replication: 3"), absl::OkStatus());
  const StatusAnswer status = Status();
  const auto risk = std::ranges::find(status.findings(), "data-at-risk", &Finding::kind);
  ASSERT_NE(risk, status.findings().end());
  EXPECT_THAT(risk->remedies(0).commands(),
              ElementsAre("storpoolctl template u update replication 3 propagate"));
}

TEST_F(RisksTest, TheRemedyOfAGroupInOneSiteNamesADiskOfTheOther) {
  LayOut("xxy");
  ASSERT_EQ(Change<PlacementGroupUpdateRequest>("name: 'g' add_disks: [101, 201]"),
            absl::OkStatus());
  ASSERT_EQ(Change<TemplateCreateRequest>("name: 'u' replication: 2 place_all: 'g'"),
            absl::OkStatus());
  ASSERT_TRUE(cluster.CreateVolume("w", "u").ok());
  const StatusAnswer status = Status();
  const auto risk = std::ranges::find(status.findings(), "data-at-risk", &Finding::kind);
  ASSERT_NE(risk, status.findings().end());
  EXPECT_THAT(risk->remedies(0).commands(),
              ElementsAre("storpoolctl placementGroup g addDisk 301"));
  EXPECT_EQ(risk->remedies(1).host(), "c");
}

TEST_F(RisksTest, AcceptingAStopIsNotAcceptingALoss) {
  LayOut("xxyy");
  ASSERT_EQ(Change<PlacementGroupUpdateRequest>("name: 'g' add_disks: [101, 201, 301]"),
            absl::OkStatus());
  ASSERT_EQ(Change<TemplateCreateRequest>("name: 'u' replication: 2 min_copies: 2 place_all: 'g'"),
            absl::OkStatus());
  ASSERT_TRUE(cluster.CreateVolume("w", "u").ok());
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u' host: true"), absl::OkStatus());
  EXPECT_EQ(Risk(), "");
  ASSERT_EQ(Change<PlacementGroupUpdateRequest>("name: 'g' remove_disks: 301"), absl::OkStatus());
  cluster.Run(Duration::Seconds(60));
  EXPECT_THAT(Risk(), HasSubstr("template u"));
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u' host: true"), absl::OkStatus());
  EXPECT_EQ(Risk(), "");
}

TEST_F(RisksTest, ARiskIsAcceptedOnlyForThePlacementOfThatTime) {
  LayOut("---");
  EXPECT_EQ(Risk(), "");
  ASSERT_EQ(Change<TemplateCreateRequest>("name: 'u' replication: 2 min_copies: 2"),
            absl::OkStatus());
  EXPECT_EQ(Risk(), "");  // It has no data.
  ASSERT_TRUE(cluster.CreateVolume("w", "u").ok());
  EXPECT_THAT(Risk(), HasSubstr("writes to template u would stop if host a or host b"));
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u' site: true"), absl::OkStatus());
  EXPECT_NE(Risk(), "");
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u' host: true"), absl::OkStatus());
  EXPECT_EQ(Risk(), "");
  EXPECT_FALSE(Status().survival().any_host());
  ASSERT_EQ(Change<TemplateUpdateRequest>("name: 'u' replication: 1 min_copies: 1 propagate: true"),
            absl::OkStatus());
  EXPECT_THAT(Risk(), HasSubstr("template u would lose data"));
  EXPECT_THAT(Change<RiskAcceptRequest>("volume: 'w' host: true").message(),
              HasSubstr("template u"));
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u' host: true"), absl::OkStatus());
  EXPECT_EQ(Risk(), "");
  ASSERT_EQ(Change<RiskAcceptRequest>("template_name: 'u'"), absl::OkStatus());
  EXPECT_NE(Risk(), "");
  EXPECT_FALSE(Change<RiskAcceptRequest>("template_name: 'none' host: true").ok());
}

}  // namespace
}  // namespace storpool::api
