// Hosts that join: their tokens and ids, the default template, and the metadata role.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/join_token.h"
#include "lib/api/testing/setup_fixture.h"

namespace storpool::api {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

TEST(JoinTokenTest, ExpiresAndCannotBeExtendedOrTruncated) {
  JoinToken token;
  token.add_addresses("10.0.0.1:7480");
  *token.mutable_claim() = SignJoinClaim("key", 1000);
  const std::string text = FormatJoinToken(token);
  JoinTokenRedeemRequest claim = ParseJoinToken(text + "\r\n").value().claim();
  EXPECT_TRUE(CheckJoinClaim("key", claim, 999).ok());
  EXPECT_THAT(CheckJoinClaim("key", claim, 1000).ToString(), HasSubstr("expired"));
  EXPECT_FALSE(CheckJoinClaim("other", claim, 999).ok());
  claim.set_expires_seconds(2000);
  EXPECT_FALSE(CheckJoinClaim("key", claim, 999).ok());
  for (size_t size = 0; size < text.size(); ++size)
    EXPECT_FALSE(ParseJoinToken(text.substr(0, size)).ok());
}

TEST_F(SetupTest, IdsAreReservedBeforeAnyDaemonRuns) {
  EXPECT_THAT(Enroll("a", {0, 0})->enrollment().disks(), ElementsAre(101, 102));
  EXPECT_THAT(Enroll("b", {101})->enrollment().disks(), ElementsAre(201));
  cluster.RestartLeader();
  Administer();
  EXPECT_THAT(Enroll("a", {0, 101, 0})->enrollment().disks(), ElementsAre(102, 101, 103));
  EXPECT_EQ(Enroll("client", {})->enrollment().id(), 64u);
  EXPECT_THAT(Enroll("a", {0}, "c").status().ToString(), HasSubstr("another host named a"));
  EXPECT_THAT(Enroll("c", {0}, "a").status().ToString(), HasSubstr("belongs to host a"));
}

TEST_F(SetupTest, DiskIdsStayUniqueUntilNodeIdsRunOut) {
  std::set<uint32_t> ids;
  for (int host = 1; host <= 63; ++host) {
    const auto answer = Enroll(absl::StrCat("h", host), std::vector<uint32_t>(24)).value();
    ids.insert(answer.enrollment().disks().begin(), answer.enrollment().disks().end());
  }
  EXPECT_EQ(ids.size(), 63u * 24);
  EXPECT_LE(*ids.rbegin(), 4095u);
  EXPECT_TRUE(absl::IsResourceExhausted(Enroll("more", {0}).status()));
}

TEST_F(SetupTest, MinCopiesWaitsUntilThreeCopiesServe) {
  Join("a", 1);
  ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  EXPECT_THAT(Warnings(), HasSubstr("only one copy"));
  Join("b", 1);
  EXPECT_EQ(Default().replication(), 2u);
  cluster.node(1).promotes = cluster.node(2).promotes = false;
  Join("c", 1, /*syncs=*/false);
  EXPECT_EQ(Default().replication(), 3u);
  EXPECT_EQ(Default().min_copies(), 0u);
  cluster.RestartLeader();
  Administer();
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).promotes = true;
  Settle();
  EXPECT_EQ(cluster.FullyServing(3), 64u);
  EXPECT_EQ(Default().min_copies(), 2u);
}

TEST_F(SetupTest, CopiesShareAHostOnlyWhileHostsAreTooFew) {
  Join("a", 3);
  ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  EXPECT_EQ(Default().replication(), 3u);
  EXPECT_THAT(Warnings(), HasSubstr("share a host"));
  Join("b", 1);
  EXPECT_THAT(HostsPerChain(), ElementsAre(2));
  Join("c", 1);
  EXPECT_THAT(HostsPerChain(), ElementsAre(3));
  EXPECT_THAT(Warnings(), testing::Not(HasSubstr("share a host")));
  SettingsUpdateRequest settings;
  settings.mutable_settings()->set_rebuild_delay_seconds(5);
  ASSERT_TRUE(Call<ChangeAnswer>(settings).ok());
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(15));
  EXPECT_THAT(HostsPerChain(), ElementsAre(3));
}

TEST_F(SetupTest, AnEmptyTableGrowsWithTheCluster) {
  Join("a", 1);
  EXPECT_EQ(cluster.state().chains().size(), 64u);
  Join("b", 3);
  EXPECT_EQ(cluster.state().chains().size(), 128u);
  EXPECT_THAT(HostsPerChain(), ElementsAre(2));
}

TEST_F(SetupTest, TheOperatorOverridesThePolicy) {
  Join("a", 2);
  TemplateUpdateRequest update;
  update.set_name("default");
  update.set_replication(2);
  ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
  Join("b", 2);
  EXPECT_EQ(Default().replication(), 2u);
}

TEST_F(SetupTest, MetadataGrowsFromOneHostToThreeOneAtATime) {
  Quorum quorum;
  quorum.Add("a");
  Administer(&quorum);
  for (const char* name : {"a", "b"}) Join(name, 1);
  EXPECT_FALSE(IsInvited("b"));
  for (const char* name : {"c", "d"}) Join(name, 1);
  EXPECT_TRUE(IsInvited("b"));
  EXPECT_FALSE(IsInvited("c"));
  cluster.Run(Duration::Seconds(61));  // b does not come
  EXPECT_TRUE(IsInvited("c"));
  MetadataStatusAnswer::EtcdMember& member = quorum.Add("c");
  member.set_learner(true);
  EXPECT_FALSE(IsInvited("d"));
  member.set_learner(false);
  EXPECT_TRUE(IsInvited("d"));
  quorum.Add("d");
  EXPECT_FALSE(IsInvited("b"));
}

TEST_F(SetupTest, MetadataPrefersAnotherRackButDoesNotInsist) {
  Quorum quorum;
  quorum.Add("a");
  Administer(&quorum);
  for (const char* name : {"a", "b", "c"}) Join(name, 1);
  HostUpdateRequest update;
  update.set_name("c");
  update.set_rack("other");
  ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
  EXPECT_FALSE(IsInvited("b"));
  EXPECT_TRUE(IsInvited("c"));
  cluster.Run(Duration::Seconds(61));
  EXPECT_TRUE(IsInvited("b"));
}

}  // namespace
}  // namespace storpool::api
