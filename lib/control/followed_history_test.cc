#include "lib/control/followed_history.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "lib/control/history.h"
#include "lib/model/cluster_level.h"

namespace storpool::control {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

MetadataHistory HistoryOf(uint64_t id, const std::vector<uint64_t>& replaced = {}) {
  MetadataHistory history;
  history.set_id(id);
  history.mutable_replaced()->Add(replaced.begin(), replaced.end());
  return history;
}

FromMetadata RegisteredIn(const MetadataHistory& history) {
  FromMetadata message;
  message.mutable_registered()->set_cluster_level(model::kHistoriesLevel);
  *message.mutable_registered()->mutable_side()->mutable_history() = history;
  return message;
}

TEST(HistoryTest, Kinship) {
  EXPECT_EQ(KinshipOf(HistoryOf(0), HistoryOf(0)), Kinship::kSame);
  EXPECT_EQ(KinshipOf(HistoryOf(1), HistoryOf(0)), Kinship::kFormer);
  EXPECT_EQ(KinshipOf(HistoryOf(1), HistoryOf(2, {1})), Kinship::kSuccessor);
  EXPECT_EQ(KinshipOf(HistoryOf(2, {1}), HistoryOf(3, {1})), Kinship::kRival);
  EXPECT_EQ(KinshipOf(HistoryOf(1, {2}), HistoryOf(2, {1})), Kinship::kRival);
}

TEST(HistoryTest, TheListIsBoundedAndKeepsTheLatest) {
  MetadataHistory own = HistoryOf(1);
  Replace(own, HistoryOf(2, std::vector<uint64_t>(1000, 3)));
  EXPECT_THAT(own.replaced(), ElementsAre(3, 2));
  for (uint64_t id = 4; id <= 1000; ++id) Replace(own, HistoryOf(id));
  EXPECT_EQ(own.replaced_size(), kReplacedHistoriesMax);
  EXPECT_EQ(KinshipOf(own, HistoryOf(1000)), Kinship::kFormer);
}

TEST(FollowedHistoryTest, LeavesAReleasedLeaderAfterARestore) {
  FromMetadata released;
  released.mutable_registered()->set_term(9);
  EXPECT_TRUE(FollowedHistory({}, nullptr).OnMessage("old:1", released));
  FollowedHistory restored({.id = 5}, nullptr);
  EXPECT_FALSE(restored.OnMessage("old:1", released));
  released.mutable_registered()->set_history_pending(true);
  EXPECT_TRUE(restored.OnMessage("old:1", released));
}

TEST(FollowedHistoryTest, VisitsAddressesThatAreNoLongerConfigured) {
  model::HistoryNote note;
  const auto live = [&note](const std::string& address, const MetadataHistory& history) {
    FollowedHistory followed(note, [&note](const model::HistoryNote& next) { note = next; });
    Register hello;
    hello.set_cluster("uuid");
    followed.Complete(hello);
    EXPECT_TRUE(followed.OnMessage(address, RegisteredIn(history)));
    followed.OnAddresses({address});
    return followed.AddressesToVisit({address, "spare:1"});
  };
  EXPECT_THAT(live("old:1", HistoryOf(0)), IsEmpty());
  EXPECT_THAT(live("new:1", HistoryOf(5)), ElementsAre("old:1", "spare:1"));
  EXPECT_EQ(note.id, 5u);
}

}  // namespace
}  // namespace storpool::control
