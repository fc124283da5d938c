// A witness and sites: what is refused, the default template, the metadata role, and findings.
#include "lib/metadata/state/cluster/sites.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "lib/api/testing/setup_fixture.h"
#include "lib/metadata/state/command_level.h"

namespace storpool::api {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

class ClusterSitesTest : public SetupTest {
 protected:
  void SetUp() override {
    SetupTest::SetUp();
    Vote("a");
    quorum_.status.mutable_daemons(0)->set_leads(true);
    Administer(&quorum_);
  }
  void Vote(const std::string& host) {
    quorum_.Add(host).set_answers(true);
    quorum_.status.mutable_daemons()->rbegin()->set_runs(true);
  }
  absl::Status JoinWitness(const std::string& name = "w", size_t disks = 0) {
    HostEnrollRequest request;
    request.set_name(name);
    request.set_address(name + ":7480");
    request.set_witness(true);
    request.mutable_disks()->Resize(static_cast<int>(disks), 0);
    const auto answer = Call<HostEnrollAnswer>(request);
    if (!answer.ok()) return answer.status();
    cluster.AddClient(answer->enrollment().id(), name);
    Settle();
    return absl::OkStatus();
  }
  absl::Status SetSite(const std::string& host, const std::string& site) {
    HostUpdateRequest request;
    request.set_name(host);
    request.set_site(site);
    return Call<ChangeAnswer>(request).status();
  }
  // Hosts a, b, c ... with one disk each, in the sites that the letters name.
  void JoinInSites(const std::string& sites) {
    for (size_t i = 0; i < sites.size(); ++i) {
      Join(std::string(1, static_cast<char>('a' + i)), 1, true, std::string(1, sites[i]));
    }
  }
  std::set<std::string> Kinds() {
    std::set<std::string> kinds;
    const StatusAnswer status = Call<StatusAnswer>(StatusRequest()).value();
    for (const Finding& finding : status.findings()) kinds.insert(finding.kind());
    return kinds;
  }
  bool Retires(const std::string& host) {
    StandbyStatusRequest request;
    request.set_host(host);
    return Call<StandbyStatusAnswer>(request)->retires();
  }
  absl::Status Remove(const std::string& host) {
    HostRemoveRequest request;
    request.set_name(host);
    request.set_force(true);
    return Call<ChangeAnswer>(request).status();
  }

  Quorum quorum_;
};

TEST_F(ClusterSitesTest, TwoHostsWithAWitnessKeepTwoCopiesUntilAThirdJoins) {
  Join("a", 2);
  Join("b", 2);
  ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  ASSERT_EQ(Default().min_copies(), 2u);
  EXPECT_FALSE(IsInvited("b"));
  ASSERT_EQ(JoinWitness(), absl::OkStatus());
  EXPECT_TRUE(IsInvited("b"));
  EXPECT_EQ(Default().replication(), 2u);
  EXPECT_EQ(Default().min_copies(), 0u);
  EXPECT_EQ(cluster.FullyServing(2), cluster.state().chains().size());
  EXPECT_THAT(HostsPerChain(), ElementsAre(2));
  ASSERT_EQ(Remove("w"), absl::OkStatus());
  Settle();
  EXPECT_EQ(Default().replication(), 2u);
  ASSERT_EQ(JoinWitness("w2"), absl::OkStatus());
  Join("c", 2);
  EXPECT_EQ(Default().replication(), 3u);
  EXPECT_EQ(Default().min_copies(), 2u);
  EXPECT_THAT(HostsPerChain(), ElementsAre(3));
}

TEST_F(ClusterSitesTest, ForgettingTheOnlyDiskOfAThirdHostKeepsThreeCopies) {
  Join("a", 1);
  Join("b", 1);
  ASSERT_EQ(JoinWitness(), absl::OkStatus());
  Join("c", 1);
  ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  Settle();
  const uint32_t disk = cluster.state().disks().rbegin()->first;
  DiskEjectRequest eject;
  eject.set_disk(disk);
  ASSERT_TRUE(Call<ChangeAnswer>(eject).ok());
  Settle();
  DiskForgetRequest forget;
  forget.set_disk(disk);
  ASSERT_EQ(Call<ChangeAnswer>(forget).status(), absl::OkStatus());
  Settle();
  EXPECT_EQ(Default().replication(), 3u);
  EXPECT_FALSE(Call<StatusAnswer>(StatusRequest())->healthy());
  ASSERT_EQ(Remove("c"), absl::OkStatus());
  Settle();
  EXPECT_EQ(Default().replication(), 2u);
}

TEST_F(ClusterSitesTest, AWitnessIsAloneAndWithoutDisks) {
  Join("a", 1);
  EXPECT_THAT(JoinWitness("w", 1).message(), HasSubstr("a witness has no disks"));
  EXPECT_THAT(JoinWitness("a").message(), HasSubstr("host a has disks"));
  ASSERT_EQ(JoinWitness(), absl::OkStatus());
  EXPECT_THAT(JoinWitness("w2").message(), HasSubstr("host w is the cluster's witness"));
  EXPECT_THAT(Enroll("w", {0}).status().message(), HasSubstr("host w is the witness"));
  EXPECT_THAT(Enroll("w", {}, "elsewhere").status().message(), HasSubstr("host w remove force"));
  const metadata::FakeNode& node = cluster.AddNode(9, {}, "w");
  cluster.Run(Duration::Seconds(1));
  EXPECT_THAT(node.refusal, HasSubstr("is the witness"));
  Administer();
  EXPECT_THAT(JoinWitness().message(), HasSubstr("metadata share"));
}

TEST_F(ClusterSitesTest, TheWitnessIsNeverLeftAloneWithMetadata) {
  Join("a", 1);
  ASSERT_EQ(JoinWitness(), absl::OkStatus());
  Vote("w");
  MetadataRemoveRequest request;
  request.set_daemon("a:7480");
  request.set_force(true);
  EXPECT_THAT(Call<ChangeAnswer>(request).status().message(), HasSubstr("only the witness"));
  EXPECT_THAT(Remove("a").message(), HasSubstr("only the witness"));
  const metadata::Records& records = cluster.state().records();
  EXPECT_EQ(metadata::ClaimToLead(records, "w", ""), env::LeadClaim::kNever);
  EXPECT_EQ(metadata::ClaimToLead(records, "a", "w"), env::LeadClaim::kAtOnce);
}

TEST_F(ClusterSitesTest, SitesTakeEffectWithTheLastHostAndThenAreRequired) {
  for (const char* name : {"a", "b", "c", "d", "e", "f"}) Join(name, 1);
  ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  for (const char* name : {"a", "b", "c"}) ASSERT_EQ(SetSite(name, "x"), absl::OkStatus());
  for (const char* name : {"d", "e"}) ASSERT_EQ(SetSite(name, "y"), absl::OkStatus());
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(Call<RelocatorStatusAnswer>(RelocatorStatusRequest())->chains_to_move(), 0u);
  EXPECT_THAT(Kinds(), Contains("host-without-site"));
  metadata::Command relocator;
  relocator.mutable_set_relocator()->set_on(false);
  ASSERT_TRUE(cluster.Do(relocator).ok());
  ASSERT_EQ(SetSite("f", "y"), absl::OkStatus());
  EXPECT_THAT(Kinds(), Contains("mirrors-in-too-few-sites"));
  relocator.mutable_set_relocator()->set_on(true);
  ASSERT_TRUE(cluster.Do(relocator).ok());
  Settle();
  EXPECT_THAT(Kinds(), Not(Contains("mirrors-in-too-few-sites")));
  EXPECT_EQ(Default().min_copies(), 0u);

  EXPECT_THAT(Enroll("g", {0}).status().message(), HasSubstr("add 'site NAME'"));
  EXPECT_TRUE(Enroll("client", {}).ok());
  cluster.AddNode(20, {2001});
  cluster.Run(Duration::Seconds(1));
  PlacementGroupUpdateRequest group;
  group.set_name("default");
  group.add_add_disks(2001);
  EXPECT_THAT(Call<ChangeAnswer>(group).status().message(), HasSubstr("needs a site"));
  for (const char* bad : {"a b", "-a", "list", "<b>"}) EXPECT_FALSE(SetSite("a", bad).ok()) << bad;
}

TEST_F(ClusterSitesTest, MetadataSpreadsOverTwoSitesAndTheWitness) {
  JoinInSites("xxxy");
  Vote("b");
  Vote("c");
  EXPECT_THAT(Kinds(), Contains("site-holds-quorum"));
  EXPECT_FALSE(Retires("c"));
  EXPECT_TRUE(IsInvited("d"));
  Vote("d");
  EXPECT_FALSE(Retires("a"));
  EXPECT_FALSE(Retires("b"));
  quorum_.status.mutable_etcd(3)->set_answers(false);
  EXPECT_FALSE(Retires("c"));
  EXPECT_TRUE(Call<StandbyStatusAnswer>(StandbyStatusRequest())->growing()) << "a join must wait";
  quorum_.status.mutable_etcd(3)->set_answers(true);
  EXPECT_TRUE(Retires("c"));
  const auto retire = [this](int index) {
    quorum_.status.mutable_daemons()->DeleteSubrange(index, 1);
    quorum_.status.mutable_etcd()->DeleteSubrange(index, 1);
  };
  retire(2);
  EXPECT_FALSE(Retires("b") || IsInvited("c"));
  EXPECT_THAT(Kinds(), Contains("site-holds-quorum"));
  ASSERT_EQ(JoinWitness(), absl::OkStatus());
  EXPECT_TRUE(IsInvited("w"));
  Vote("w");
  EXPECT_TRUE(Retires("b"));
  retire(1);
  EXPECT_FALSE(IsInvited("b") || IsInvited("c"));
  EXPECT_THAT(Kinds(), IsEmpty());
}

TEST_F(ClusterSitesTest, WithoutSitesMetadataSpreadsOverRacks) {
  for (const auto& [host, rack] :
       {std::pair{"a", "x"}, {"b", "x"}, {"c", "y"}, {"d", "y"}, {"e", "z"}}) {
    EXPECT_THAT(Kinds(), Not(Contains("rack-holds-quorum"))) << "with two racks";
    Join(host, 1);
    HostUpdateRequest request;
    request.set_name(host);
    request.set_rack(rack);
    ASSERT_EQ(Call<ChangeAnswer>(request).status(), absl::OkStatus());
    if (host[0] == 'b' || host[0] == 'c') Vote(host);
  }
  EXPECT_THAT(Kinds(), Contains("rack-holds-quorum"));
  EXPECT_FALSE(Retires("b") || IsInvited("d"));
  EXPECT_TRUE(IsInvited("e"));
  Vote("e");
  EXPECT_TRUE(Retires("b"));
  quorum_.status.mutable_daemons()->DeleteSubrange(1, 1);
  quorum_.status.mutable_etcd()->DeleteSubrange(1, 1);
  EXPECT_FALSE(IsInvited("b") || IsInvited("d"));
  EXPECT_THAT(Kinds(), Not(Contains("rack-holds-quorum")));
}

TEST_F(ClusterSitesTest, ThreeSitesKeepMinCopiesAndTwoWarnOfIt) {
  JoinInSites("xyz");
  EXPECT_EQ(Default().min_copies(), 2u);
  EXPECT_THAT(Kinds(), Not(Contains("site-loss-stops-writes")));
  TemplateUpdateRequest update;
  update.set_name("default");
  update.set_min_copies(2);
  ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
  ASSERT_EQ(SetSite("c", "y"), absl::OkStatus());
  Settle();
  EXPECT_EQ(Default().min_copies(), 2u);
  EXPECT_THAT(Kinds(), Contains("site-loss-stops-writes"));
}

TEST_F(ClusterSitesTest, ASmallSiteIsNamed) {
  JoinInSites("xxxy");
  EXPECT_THAT(Kinds(), Not(Contains("site-too-small")));
  Join("e", 1, true, "x");
  EXPECT_THAT(Warnings(), HasSubstr("site y has too little space"));
}

TEST_F(ClusterSitesTest, ASilentSiteIsEjectedInTheOrdinaryTime) {
  JoinInSites("xxyy");
  cluster.node(3).Kill(/*refused=*/false);
  cluster.node(4).Kill(/*refused=*/false);
  cluster.Run(Duration::Seconds(4));
  EXPECT_FALSE(cluster.state().FindNode(3)->up() || cluster.state().FindNode(4)->up());
  EXPECT_THAT(Kinds(), Contains("site-down"));
  const StatusAnswer status = Call<StatusAnswer>(StatusRequest()).value();
  const auto found = std::ranges::find(status.findings(), "site-down", &Finding::kind);
  ASSERT_NE(found, status.findings().end());
  EXPECT_THAT(found->remedies().rbegin()->commands(), Contains(HasSubstr("replace d disks")));
}

// Before the lead can be handed over.
class OlderSitesTest : public ClusterSitesTest {
  uint32_t level() const override { return model::kHandoverLevel - 1; }
};

TEST_F(OlderSitesTest, TheSiteWithTheOnlyCopiesTakesTheLead) {
  JoinInSites("xxyy");
  for (const uint32_t node : {3, 4}) cluster.node(node).Kill(/*refused=*/false);
  cluster.Run(Duration::Seconds(4));
  const metadata::Records& records = cluster.state().records();
  EXPECT_EQ(metadata::ClaimToLead(records, "a", "c"), env::LeadClaim::kAtOnce);
  EXPECT_EQ(metadata::ClaimToLead(records, "a", "b"), env::LeadClaim::kIfVacant);
  EXPECT_EQ(metadata::ClaimToLead(records, "c", "a"), env::LeadClaim::kIfVacant);
}

TEST_F(ClusterSitesTest, TheRemovalOfALostHostNamesTheOthersOfItsSite) {
  JoinInSites("xxyy");
  for (const uint32_t node : {3, 4}) cluster.node(node).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(1));
  ASSERT_EQ(Remove("c"), absl::OkStatus());
  Settle();
  EXPECT_THAT(Warnings(), HasSubstr("also need disk 401 of host d"));
  ASSERT_EQ(Remove("d"), absl::OkStatus());
  Join("e", 1, true, "y");
  admin->ContinueRemovals();
  Settle();
  EXPECT_EQ(cluster.state().nodes().size(), 3u);
}

TEST_F(ClusterSitesTest, AWitnessIsNotMistakenForTheHostThatHasItsClientId) {
  JoinInSites("xy");
  ASSERT_EQ(JoinWitness(), absl::OkStatus());
  EXPECT_THAT(Kinds(), Contains("metadata-standby"));
  cluster.client(64).Kill(/*refused=*/true);
  cluster.client(64).host = "other";
  cluster.client(64).Start();
  cluster.Run(Duration::Seconds(10));
  ASSERT_TRUE(cluster.client(64).registered);
  EXPECT_THAT(Kinds(), Not(Contains("metadata-standby")));
}

TEST_F(ApiTest, ADryRunOfAJoinKnowsTheFeatureLevel) {
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(4);
  ASSERT_TRUE(cluster.Do(raise).ok());
  HostEnrollRequest request;
  request.set_name("new");
  request.set_address("new:7480");
  request.set_dry_run(true);
  EXPECT_TRUE(Call<HostEnrollAnswer>(request).ok());
  request.set_site("x");
  EXPECT_THAT(Call<HostEnrollAnswer>(request).status().message(), HasSubstr("feature level 5"));
}

TEST(SitesLevelTest, OlderProgramsNeverMeetASiteOrAWitness) {
  metadata::Command named, joined, witness;
  named.mutable_change_host()->set_site("");
  joined.mutable_enroll_host()->set_site("x");
  witness.mutable_enroll_host()->set_witness(true);
  for (const metadata::Command& command : {named, joined, witness}) {
    EXPECT_EQ(metadata::LevelOf(command), 5u) << command.ShortDebugString();
  }
}

}  // namespace
}  // namespace storpool::api
