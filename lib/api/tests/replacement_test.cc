// A host that joins in place of a lost one.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "lib/api/testing/setup_fixture.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/command_level.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class ReplacementTest : public SetupTest {
 protected:
  void SetUp() override {
    SetupTest::SetUp();
    quorum_.Add("a").set_answers(true);
    quorum_.status.mutable_daemons(0)->set_runs(true);
    quorum_.status.mutable_daemons(0)->set_leads(true);
    Administer(&quorum_);
    Join("a", 1, /*syncs=*/true, "east");
    Join("b", 2, /*syncs=*/true, "west");
    cluster.AddClient(2, "b");
    ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  }
  void LoseB() {
    cluster.node(2).Kill(/*refused=*/true);
    cluster.client(2).Kill(/*refused=*/true);
    cluster.Run(Duration::Seconds(5));
  }
  static HostEnrollRequest InPlaceOf(const std::string& lost, const std::string& name,
                                     const std::vector<uint32_t>& disks) {
    HostEnrollRequest request;
    request.set_name(name);
    request.set_address("elsewhere:7480");
    request.set_replaces(lost);
    request.mutable_disks()->Add(disks.begin(), disks.end());
    return request;
  }
  std::string Refusal(const HostEnrollRequest& request) {
    const std::string before = cluster.Dump();
    const absl::Status status = Call<HostEnrollAnswer>(request).status();
    EXPECT_EQ(cluster.Dump(), before);
    return std::string(status.message());
  }
  const Host& HostNamed(const std::string& name) {
    return *metadata::FindHost(cluster.state().records(), name);
  }
  Disk::SoftEject SoftEjectOf(uint32_t disk) {
    return cluster.state().FindDisk(disk)->disk().soft_eject();
  }

  Quorum quorum_;
};

TEST_F(ReplacementTest, AnotherNameGetsTheIdsTheSiteAndTheDrivesThatItBrings) {
  LoseB();
  for (int round = 0; round < 2; ++round) {
    const auto answer = Call<HostEnrollAnswer>(InPlaceOf("b", "c", {202, 0}));
    ASSERT_EQ(answer.status(), absl::OkStatus());
    EXPECT_EQ(answer->enrollment().id(), 2u);
    EXPECT_THAT(answer->enrollment().disks(), ElementsAre(202, 203));
  }
  EXPECT_EQ(HostNamed("c").site(), "west");
  EXPECT_EQ(cluster.state().FindNode(2)->host(), "c");
  EXPECT_EQ(cluster.state().FindClient(2)->host(), "c");
  EXPECT_EQ(SoftEjectOf(201), Disk::SOFT_EJECT_ON);
  EXPECT_EQ(SoftEjectOf(202), Disk::SOFT_EJECT_OFF);
  cluster.node(2).Start();
  cluster.Run(Duration::Seconds(5));
  EXPECT_THAT(cluster.node(2).stop_reason, HasSubstr("host b was removed"));
}

TEST_F(ReplacementTest, ANewDiskDoesNotGetTheIdOfAForgottenOne) {
  LoseB();
  DiskForgetRequest forget;
  forget.set_disk(201);
  ASSERT_EQ(Call<ChangeAnswer>(forget).status(), absl::OkStatus());
  cluster.Run(Duration::Seconds(5));
  const auto answer = Call<HostEnrollAnswer>(InPlaceOf("b", "b", {0}));
  ASSERT_EQ(answer.status(), absl::OkStatus());
  EXPECT_THAT(answer->enrollment().disks(), ElementsAre(203));
}

TEST_F(ReplacementTest, ItEndsARemovalThatWaitsForANewHost) {
  LoseB();
  HostRemoveRequest remove;
  remove.set_name("b");
  remove.set_force(true);
  ASSERT_EQ(Call<ChangeAnswer>(remove).status(), absl::OkStatus());
  EXPECT_THAT(Enroll("b", {0}).status().message(), HasSubstr("host b cancelRemove"));
  ASSERT_EQ(Call<HostEnrollAnswer>(InPlaceOf("b", "b", {201})).status(), absl::OkStatus());
  EXPECT_EQ(HostNamed("b").state(), Host::ACTIVE);
  EXPECT_EQ(HostNamed("b").enrollment().address(), "elsewhere:7480");
  EXPECT_EQ(SoftEjectOf(201), Disk::SOFT_EJECT_OFF);
  EXPECT_EQ(SoftEjectOf(202), Disk::SOFT_EJECT_ON);
}

TEST_F(ReplacementTest, ItIsRefusedWhileAnyDaemonOfTheHostAnswers) {
  HostEnrollRequest request = InPlaceOf("b", "c", {0});
  request.set_force(true);
  EXPECT_THAT(Refusal(request), HasSubstr("host b still answers"));
  cluster.node(2).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  EXPECT_THAT(Refusal(request), HasSubstr("host b still answers"));
}

TEST_F(ReplacementTest, OnlyForceGivesUpTheLastCurrentCopy) {
  cluster.node(1).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(5));
  LoseB();
  HostEnrollRequest request = InPlaceOf("b", "b", {0, 0});
  EXPECT_THAT(Refusal(request), HasSubstr("disks 201, 202 of host b"));
  HostEnrollRequest with_drives = InPlaceOf("b", "b", {201, 202});
  with_drives.set_dry_run(true);
  EXPECT_EQ(Refusal(with_drives), "");
  request.set_force(true);
  EXPECT_EQ(Call<HostEnrollAnswer>(request).status(), absl::OkStatus());
}

TEST_F(ReplacementTest, RefusalsNameWhatDoesNotFit) {
  LoseB();
  EXPECT_THAT(Refusal(InPlaceOf("x", "c", {0})), HasSubstr("host x does not exist"));
  EXPECT_THAT(Refusal(InPlaceOf("b", "a", {0})), HasSubstr("another host named a"));
  EXPECT_THAT(Refusal(InPlaceOf("b", "c", {})), HasSubstr("needs 'disks'"));
  HostEnrollRequest request = InPlaceOf("b", "c", {0});
  request.set_address("a:7480");
  EXPECT_THAT(Refusal(request), HasSubstr("belongs to host a"));
  EXPECT_THAT(Enroll("b", {0}, "elsewhere").status().message(), HasSubstr("add 'replace b'"));
  EXPECT_THAT(Enroll("c", {0}, "b").status().message(), HasSubstr("add 'replace b'"));
}

TEST_F(ReplacementTest, AWitnessTakesThePlaceOfTheLostOne) {
  HostEnrollRequest first = InPlaceOf("", "w", {}), second = InPlaceOf("w", "w2", {});
  first.set_witness(true);
  ASSERT_EQ(Call<HostEnrollAnswer>(first).status(), absl::OkStatus());
  EXPECT_THAT(Refusal(second), HasSubstr("needs 'witness'"));
  second.set_witness(true);
  ASSERT_EQ(Call<HostEnrollAnswer>(second).status(), absl::OkStatus());
  EXPECT_TRUE(HostNamed("w2").witness());
  EXPECT_EQ(HostNamed("w").state(), Host::REMOVED);
}

TEST_F(ReplacementTest, TheFindingOffersItAndTheLogNeedsLevel6) {
  LoseB();
  EXPECT_THAT(Call<StatusAnswer>(StatusRequest())->DebugString(),
              HasSubstr("storpoolctl cluster join TOKEN replace b disks PATH"));
  metadata::Command command;
  *command.mutable_enroll_host() = InPlaceOf("b", "b", {0});
  EXPECT_EQ(metadata::LevelOf(command), 6u);
}

}  // namespace
}  // namespace storpool::api
