#include "lib/kubernetes/roster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>
#include <vector>

namespace storpool::kubernetes {
namespace {

using testing::HasSubstr;

// Of the nodes a, b and c.
Roster RosterOf(const std::vector<std::string>& reports, const std::string& published = "") {
  Roster roster({{kUuidKey, published}, {kJoinKey, "token of " + published}}, {"a", "b", "c"});
  for (size_t i = 0; i < reports.size(); ++i)
    roster.Report({static_cast<char>('a' + i)}, reports[i]);
  return roster;
}

TEST(RosterTest, TheFirstClaimOfANodeWithDrivesWinsOnceAllAreBlank) {
  Roster roster = RosterOf({"blank", "blank"});
  EXPECT_THAT(std::string(roster.ClaimFounding("a", true).message()), HasSubstr("pods on c "));
  roster.Report("c", Roster::kBlank);
  EXPECT_TRUE(absl::IsUnavailable(roster.ClaimFounding("c", /*has_drives=*/false)));
  EXPECT_TRUE(roster.ClaimFounding("b", true).ok());
  EXPECT_THAT(std::string(roster.ClaimFounding("a", true).message()), HasSubstr("for b to create"));
  EXPECT_TRUE(roster.ClaimFounding("b", true).ok());
}

TEST(RosterTest, NoClusterReplacesOneThatHasLostItsNodes) {
  EXPECT_TRUE(absl::IsFailedPrecondition(
      RosterOf({"blank", "blank", "blank"}, "X").ClaimFounding("a", true)));
  Roster roster = RosterOf({"blank", "blank", "blank"});
  ASSERT_TRUE(roster.ClaimFounding("c", true).ok());
  EXPECT_TRUE(
      absl::IsFailedPrecondition(Roster(roster.data(), {"a", "b"}).ClaimFounding("a", true)));
}

TEST(RosterTest, AStrayNodeDoesNotDecideTheCluster) {
  EXPECT_EQ(RosterOf({"", "", "Y"}).Chosen(), "");
  EXPECT_EQ(RosterOf({"X", "", "Y"}).Chosen(), "");
  EXPECT_EQ(RosterOf({"X", "X", ""}).Chosen(), "X");
  EXPECT_EQ(RosterOf({"blank", "blank", "Y"}).Chosen(), "Y");
  EXPECT_EQ(RosterOf({"X", "Y", "Y"}, "X").Chosen(), "X");
  EXPECT_TRUE(RosterOf({"X", "X", "Y"}).CheckIsChosen("X").ok());
  EXPECT_TRUE(absl::IsAlreadyExists(RosterOf({"X", "X", "Y"}).CheckIsChosen("Y")));
}

TEST(RosterTest, AnOutdatedSecretGivesWayToTheNodes) {
  EXPECT_EQ(RosterOf({"X", "X", "blank"}, "X").JoinToken(), "token of X");
  EXPECT_EQ(RosterOf({"X", "X", "blank"}, "Y").JoinToken(), "");
  EXPECT_EQ(RosterOf({"X", "X", "blank"}, "Y").Chosen(), "X");
}

// A founder reports its cluster only at its next turn, and the Secret may be lost before that.
TEST(RosterTest, InAnyOrderAndWithLostSecretsOneClusterIsCreated) {
  const std::set<std::string> names = {"a", "b", "c", "d"};
  for (uint32_t seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    std::map<std::string, std::string> secret, clusters;
    int created = 0;
    for (int step = 0; step < 200; ++step) {
      if (step < 100 && random() % 12 == 0) secret.clear();
      const std::string node = *std::next(names.begin(), static_cast<int>(random() % names.size()));
      std::string& own = clusters[node];
      Roster roster(secret, names);
      roster.Report(node, own.empty() ? Roster::kBlank : own);
      if (own.empty()) own = roster.JoinToken();
      if (own.empty() && roster.ClaimFounding(node, true).ok()) own = std::to_string(++created);
      secret = roster.data();
      if (!own.empty() && roster.Chosen() == own) secret[kUuidKey] = secret[kJoinKey] = own;
    }
    for (const std::string& node : names) ASSERT_EQ(clusters[node], "1") << "seed " << seed;
  }
}

}  // namespace
}  // namespace storpool::kubernetes
