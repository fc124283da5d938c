// Peers that metadata hears and that do not hear each other: who leaves which chains, and for how
// long.
#include "lib/metadata/leader/live/bad_links.h"

#include <gtest/gtest.h>

#include "lib/metadata/leader/live/serving_group.h"
#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::metadata {
namespace {

using Nodes = std::set<uint32_t>;

NodeSet SetOf(const Nodes& nodes) {
  NodeSet set = 0;
  for (const uint32_t node : nodes) set |= OnlyNode(node);
  return set;
}

// Table 1 has a chain on each of `chains`, and table 2 has the same without any client.
Topology TopologyWith(const std::vector<Nodes>& chains, const std::set<NodePair>& apart,
                      uint32_t needed = 1) {
  Topology topology;
  Topology::Table table{.id = 1,
                        .replication = static_cast<uint32_t>(chains[0].size()),
                        .needed = needed,
                        .lineages = 1,
                        .chains = {}};
  for (const Nodes& nodes : chains) {
    Topology::Chain& chain = table.chains.emplace_back();
    for (const uint32_t node : nodes) chain.nodes[chain.count++] = static_cast<uint8_t>(node);
    topology.nodes = topology.up |= chain.all = SetOf(nodes);
  }
  topology.tables = std::make_shared<std::map<uint32_t, Topology::Table>>(
      std::map<uint32_t, Topology::Table>{{1, table}, {2, table}});
  for (const auto& [one, other] : apart) topology.cuts.Add(OnlyNode(one), OnlyNode(other));
  return topology;
}

Topology::Client GuestsAt(uint32_t node, const Nodes& misses) {
  return {
      .host = "", .home = OnlyNode(node), .misses = SetOf(misses), .attachments = 1, .tables = {1}};
}

TEST(ChainCompany, WhomMostDoNotHearLeaves) {
  const ChainCompany company = CompanyOf(TopologyWith({{1, 2, 3}, {1, 3, 4}}, {{1, 2}, {2, 3}}));
  EXPECT_EQ(company.Staying(1, SetOf({1, 2, 3})), SetOf({1, 3}));
  EXPECT_EQ(company.Staying(1, SetOf({1, 2})), SetOf({1}));
  EXPECT_EQ(company.Staying(1, SetOf({2, 4})), SetOf({2, 4}));
  EXPECT_FALSE(company.MayJoin(1, 2, SetOf({1, 4}), 0));
  EXPECT_TRUE(company.MayJoin(1, 2, SetOf({4}), SetOf({2, 4})));
  EXPECT_FALSE(company.MayJoin(1, 2, SetOf({4}), SetOf({1, 2, 4})));
}

TEST(ChainCompany, SomebodyAlwaysStays) {
  const ChainCompany company = CompanyOf(TopologyWith({{1, 2, 3}}, {{1, 2}, {1, 3}, {2, 3}}));
  EXPECT_EQ(company.Staying(1, SetOf({1, 2, 3})), SetOf({1}));
  EXPECT_EQ(company.Staying(1, SetOf({2, 3})), SetOf({2}));
}

TEST(ChainCompany, WhomOnlyClientsDoNotHearStaysInTheMiddleOrLeaves) {
  Topology topology = TopologyWith({{1, 2, 3}}, {});
  topology.clients[1] = GuestsAt(1, {2});
  const ChainCompany company = CompanyOf(topology);
  EXPECT_EQ(company.Staying(1, SetOf({1, 2, 3})), SetOf({1, 2, 3}));
  EXPECT_EQ(company.Staying(1, SetOf({1, 2})), SetOf({1}));
  EXPECT_EQ(company.Staying(1, SetOf({2})), SetOf({2}));
  EXPECT_EQ(company.Staying(2, SetOf({1, 2})), SetOf({1, 2}));  // others have volumes there
  EXPECT_FALSE(company.MayJoin(1, 2, SetOf({1}), 0));
  EXPECT_TRUE(company.MayJoin(1, 2, SetOf({1, 3}), 0));
}

TEST(ChainCompany, GuestsOutsideTheGroupAreServedOnlyIfThatStopsNobody) {
  for (const uint32_t needed : {1, 2}) {
    Topology topology = TopologyWith({{1, 2, 3}}, {{1, 2}}, needed);
    topology.clients = {{1, GuestsAt(1, {2})}, {2, GuestsAt(2, {1})}};
    EXPECT_EQ(CompanyOf(topology).Staying(1, SetOf({1, 2, 3})),
              needed == 1 ? SetOf({3}) : SetOf({1, 3}));
  }
}

TEST(ChainCompany, NorIfAnotherMirrorStopsMeanwhile) {
  Topology topology = TopologyWith({{1, 2, 3}}, {}, /*needed=*/2);
  topology.clients = {{4, GuestsAt(4, {2})}};
  const ChainCompany company = CompanyOf(topology);
  EXPECT_TRUE(company.IsAvoidedAtEnds(1, 2));
  EXPECT_EQ(company.Staying(1, SetOf({1, 2})), SetOf({1, 2}));
  EXPECT_TRUE(company.MayJoin(1, 2, SetOf({1}), SetOf({1, 2})));
}

TEST(ChainCompany, TheGuestsOfOneTableDecideForAllTablesUnlessAGroupServesAlready) {
  Topology topology = TopologyWith({{1, 2}}, {{1, 2}});
  topology.clients[1] = GuestsAt(2, {});
  EXPECT_EQ(CompanyOf(topology).Staying(2, SetOf({1, 2})), SetOf({2}));
  topology.former_group = SetOf({1});
  EXPECT_EQ(CompanyOf(topology).Staying(2, SetOf({1, 2})), SetOf({1}));
}

// Whoever may join would otherwise leave again at once, and come back, for ever.
TEST(ChainCompany, WhoMayJoinNeedNotLeave) {
  for (int bits = 0; bits < 1 << 9; ++bits) {
    std::set<NodePair> apart;
    int bit = 0;
    for (uint32_t one = 1; one <= 4; ++one) {
      for (uint32_t other = one + 1; other <= 4; ++other, ++bit) {
        if (bits >> bit & 1) apart.insert({one, other});
      }
    }
    ChainCompany company = CompanyOf(TopologyWith({{1, 2, 3, 4}}, apart));
    company.Heed(1, static_cast<NodeSet>(bits >> bit) << 1);
    ASSERT_EQ(company.cuts().From(company.group()) & company.group(), 0u);
    for (uint32_t joins = 1; joins <= 4; ++joins) {
      const NodeSet stay = company.Staying(1, SetOf({1, 2, 3, 4}) & ~OnlyNode(joins));
      ASSERT_EQ(company.Staying(1, stay), stay);
      if (!company.MayJoin(1, joins, stay, 0)) continue;
      ASSERT_NE(company.Staying(1, stay | OnlyNode(joins)) & OnlyNode(joins), 0u) << bits;
    }
  }
}

TEST(BadLinks, LastLongerEachTime) {
  BadLinks links;
  Instant now = Instant() + Duration::Seconds(100);
  const auto lasts_s = [&] {
    EXPECT_TRUE(links.NodeComplains(2, 1, now));
    EXPECT_FALSE(links.NodeComplains(1, 2, now));
    int seconds = 0;
    for (; !links.nodes().empty(); ++seconds) {
      now = now + Duration::Seconds(1);
      links.ForgetOld(now);
    }
    return seconds;
  };
  EXPECT_EQ(lasts_s(), 6);
  EXPECT_EQ(lasts_s(), 12);
  for (int i = 0; i < 5; ++i) lasts_s();
  EXPECT_EQ(lasts_s(), 60);
  now = now + Duration::Seconds(601);
  links.ForgetOld(now);
  EXPECT_EQ(lasts_s(), 6);
}

// The leader first waits for complaints about other links, and longer if one copy would be left.
constexpr Duration kSettles = Duration::Millis(1500), kSettlesForLastCopy = Duration::Seconds(3);

class PartedTest : public testing::Test {
 protected:
  void Complain(FakePeer& who, uint32_t about, bool silent = true) {
    ToMetadata message;
    message.mutable_suspect()->set_node(about);
    message.mutable_suspect()->set_address(cluster.state().FindNode(about)->address());
    message.mutable_suspect()->set_silent(silent);
    who.Say(message);
  }
  // How many chains the disk serves: as head or tail, and in the middle.
  std::pair<int, int> Serves(uint32_t disk) const {
    int ends = 0, middle = 0;
    for (const auto& [raw, chain] : const_cast<FakeCluster&>(cluster).state().chains()) {
      const std::vector<ChainMember> row = ServingMembers(chain.config().named());
      if (!HasMember(row, disk)) continue;
      ++(row.front().disk() == disk || row.back().disk() == disk ? ends : middle);
    }
    return {ends, middle};
  }
  FakeCluster cluster;
};

TEST_F(PartedTest, OfTwoNodesThatDoNotHearEachOtherOneLeaves) {
  cluster.Standard();
  Complain(cluster.node(1), 2);
  cluster.Run(kSettles);
  EXPECT_EQ(Serves(20), std::pair(0, 0));
  EXPECT_EQ(cluster.Open(), 64u);
  cluster.Run(Duration::Seconds(4));
  EXPECT_EQ(Serves(20), std::pair(0, 0));  // it does not come back as long as they are apart
  cluster.Run(Duration::Seconds(3));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
}

TEST_F(PartedTest, TheFirstComplaintLeavesNoChainToTheFaultyNodeAlone) {
  cluster.Standard(/*nodes=*/3, /*replication=*/2);
  Complain(cluster.node(2), 1);
  cluster.Run(Duration::Millis(700));
  Complain(cluster.node(3), 1);
  cluster.Run(kSettlesForLastCopy);
  EXPECT_EQ(Serves(10), std::pair(0, 0));
  EXPECT_EQ(cluster.Open(), 64u);
}

class TwoNodesPartedTest : public PartedTest {
 protected:
  void SetUp() override {
    cluster.Standard(/*nodes=*/2, /*replication=*/2);
    ASSERT_TRUE(cluster.CreateVolume("v").ok());
    cluster.AddClient(1);
    cluster.Run(Duration::Millis(200));
    Command command;
    command.mutable_attach()->set_volume("v");
    command.mutable_attach()->set_client(1);
    ASSERT_TRUE(cluster.Do(command).ok());
    cluster.Run(Duration::Seconds(2));
    Complain(cluster.node(1), 2);
  }
};

TEST_F(TwoNodesPartedTest, ALateComplaintOfAClientDecidesWhichStays) {
  cluster.Run(Duration::Millis(2200));
  EXPECT_EQ(cluster.FullyServing(2), 64u);
  Complain(cluster.client(1), 1);
  cluster.Run(Duration::Millis(700));
  EXPECT_EQ(Serves(10), std::pair(0, 0));
  EXPECT_EQ(Serves(20), std::pair(64, 0));
}

TEST_F(TwoNodesPartedTest, WithoutOtherComplaintsTheLowerIdStays) {
  cluster.Run(Duration::Millis(2900));
  EXPECT_EQ(Serves(10), std::pair(64, 0));
  EXPECT_EQ(Serves(20), std::pair(0, 0));
}

TEST(BadLinks, OneThatIsRepairedDoesNotWaitForOneThatIsNot) {
  BadLinks links;
  Instant now = Instant() + Duration::Seconds(100);
  links.ClientComplains(1, 1, now);
  for (int second = 0; second < 8; ++second) {
    links.ClientComplains(1, 2, now);
    now = now + Duration::Seconds(1);
    links.ForgetOld(now);
  }
  EXPECT_EQ(links.clients().at(1), Nodes{2});
}

TEST(BadLinks, ThoseOfClientsThatAreRepairedTogetherEndTogether) {
  for (const uint32_t other_client : {1, 2}) {
    BadLinks links;
    Instant now = Instant() + Duration::Seconds(100);
    links.ClientComplains(other_client, 2, now);  // Its next time lasts twice as long.
    now = now + Duration::Seconds(30);
    links.ForgetOld(now);
    links.ClientComplains(1, 1, now);
    links.ClientComplains(other_client, 2, now + Duration::Millis(900));
    for (int second = 1; second <= 13; ++second) {
      links.ForgetOld(now + Duration::Seconds(second));
      auto clients = links.clients();
      EXPECT_EQ(clients[1].contains(1), second < 13) << second;
      EXPECT_EQ(clients[other_client].contains(2), second < 13) << second;
    }
  }
}

TEST_F(PartedTest, ANodeThatIsStartingOrSilentIsNotOneWithABadLink) {
  cluster.Standard();
  Complain(cluster.node(1), 2, /*silent=*/false);
  cluster.node(3).mute = true;
  cluster.Run(Duration::Seconds(2));
  Complain(cluster.node(1), 3);
  cluster.Run(Duration::Millis(500));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
}

TEST_F(PartedTest, AClientThatWasJustCutOffItselfBlamesNoLink) {
  cluster.Standard();
  FakeClient& client = cluster.AddClient(1);
  cluster.Run(Duration::Seconds(1));
  client.mute = true;
  cluster.Run(Duration::Seconds(7));
  client.mute = false;
  Complain(client, 2);
  cluster.Run(Duration::Seconds(3));
  EXPECT_TRUE(cluster.leader().live().bad_links().clients().empty());
  Complain(client, 2);
  EXPECT_FALSE(cluster.leader().live().bad_links().clients().empty());
}

TEST_F(PartedTest, ErrorsCountUnlessTheNodeHasJustRestarted) {
  cluster.Standard();
  cluster.node(2).Kill(/*refused=*/true);
  cluster.node(2).Start();
  cluster.Run(Duration::Seconds(1));
  ToMetadata message;
  message.mutable_suspect()->set_node(2);
  message.mutable_suspect()->set_error("refused");
  cluster.node(1).Say(message);
  cluster.Run(Duration::Seconds(2));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
  cluster.node(1).Say(message);
  cluster.Run(kSettles);
  EXPECT_EQ(Serves(20), std::pair(0, 0));
}

TEST_F(PartedTest, WhomAClientDoesNotHearServesInTheMiddle) {
  cluster.Standard();
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  FakeClient& client = cluster.AddClient(1);
  cluster.Run(Duration::Millis(200));
  Command command;
  command.mutable_attach()->set_volume("v");
  command.mutable_attach()->set_client(1);
  ASSERT_TRUE(cluster.Do(command).ok());
  cluster.Run(Duration::Millis(200));
  const std::pair<int, int> before = Serves(20);
  ASSERT_GT(before.first, 0);
  Complain(client, 2);
  cluster.Run(kSettles);
  EXPECT_EQ(Serves(20), std::pair(0, 64));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
  cluster.Run(Duration::Seconds(20));
  EXPECT_EQ(Serves(20), before);
}

// Two clients do not hear one each of those that served, and the third is about to serve again.
TEST_F(PartedTest, AChainThatCannotOpenIsNotNamedAgainAndAgain) {
  cluster.Standard();
  for (const uint32_t id : {1, 2}) {
    const std::string volume = "v" + std::to_string(id);
    ASSERT_TRUE(cluster.CreateVolume(volume).ok());
    cluster.AddClient(id);
    cluster.Run(Duration::Millis(200));
    Command command;
    command.mutable_attach()->set_volume(volume);
    command.mutable_attach()->set_client(id);
    ASSERT_TRUE(cluster.Do(command).ok());
  }
  cluster.node(3).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(1));
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).opens = false;
  cluster.node(3).Start();
  cluster.Run(Duration::Seconds(1));
  Complain(cluster.client(1), 1);
  Complain(cluster.client(2), 2);
  const uint64_t before = cluster.medium.last_index;
  cluster.Run(kSettlesForLastCopy + Duration::Seconds(1));
  EXPECT_LT(cluster.medium.last_index, before + 10);
  for (const uint32_t id : {1, 2, 3}) cluster.node(id).opens = true;
  cluster.Run(Duration::Seconds(30));
  EXPECT_EQ(cluster.FullyServing(3), 64u);
}

TEST_F(PartedTest, WhomAClientDoesNotHearLeavesAChainOfTwo) {
  cluster.Standard(/*nodes=*/2, /*replication=*/2);
  ASSERT_TRUE(cluster.CreateVolume("v").ok());
  FakeClient& client = cluster.AddClient(1);
  cluster.Run(Duration::Millis(200));
  Complain(client, 2);
  cluster.Run(kSettlesForLastCopy);
  EXPECT_EQ(cluster.FullyServing(2), 64u);  // it has no volume there
  Command command;
  command.mutable_attach()->set_volume("v");
  command.mutable_attach()->set_client(1);
  ASSERT_TRUE(cluster.Do(command).ok());
  Complain(client, 2);
  cluster.Run(kSettlesForLastCopy);
  EXPECT_EQ(Serves(20), std::pair(0, 0));
  EXPECT_EQ(Serves(10), std::pair(64, 0));
  cluster.Run(Duration::Seconds(20));
  EXPECT_EQ(cluster.FullyServing(2), 64u);
}

}  // namespace
}  // namespace storpool::metadata
