#include "lib/metadata/state/core/change_history.h"

#include <gtest/gtest.h>

namespace storpool::metadata {
namespace {

using Kind = ChangeHistory::Kind;
using Object = ChangeHistory::Object;

std::vector<ChangeHistory::Change> Known(
    const std::optional<std::vector<ChangeHistory::Change>>& changes) {
  EXPECT_TRUE(changes.has_value());
  return changes.value_or(std::vector<ChangeHistory::Change>());
}

TEST(ChangeHistory, HasEachObjectOnceByItsLastChange) {
  ChangeHistory history;
  history.Begin(10);
  history.Changed({Kind::kVolume, 1}, 11);
  history.Changed({Kind::kVolume, 2}, 12);
  history.Changed({Kind::kVolume, 1}, 13, "gone");
  const auto all = Known(history.After(10, 100));
  ASSERT_EQ(all.size(), 2u);
  EXPECT_EQ(all[0].object, (Object{Kind::kVolume, 2}));
  EXPECT_EQ(all[1].object, (Object{Kind::kVolume, 1}));
  EXPECT_EQ(all[1].name, "gone");
  EXPECT_EQ(Known(history.After(12, 100)).size(), 1u);
  EXPECT_TRUE(Known(history.After(13, 100)).empty());
  EXPECT_FALSE(history.After(9, 100).has_value());
}

TEST(ChangeHistory, NeverDividesTheChangesOfOneVersion) {
  ChangeHistory history;
  for (uint64_t volume = 1; volume <= 5; ++volume) history.Changed({Kind::kVolume, volume}, 7);
  history.Changed({Kind::kVolume, 6}, 8);
  EXPECT_EQ(Known(history.After(0, 2)).size(), 5u);
  EXPECT_EQ(Known(history.After(7, 2)).size(), 1u);
}

TEST(ChangeHistory, SaysWhatItHasForgotten) {
  ChangeHistory history;
  for (uint64_t volume = 1; volume <= ChangeHistory::kRemembered + 1; ++volume) {
    history.Changed({Kind::kVolume, volume}, volume);
  }
  EXPECT_FALSE(history.After(0, 1).has_value());
  EXPECT_EQ(Known(history.After(1, 1)).at(0).version, 2u);
}

TEST(ChangeHistory, FindsAVersionThatHadAGeneration) {
  ChangeHistory history;
  history.Begin(10);
  EXPECT_FALSE(history.VersionAt(3).has_value());
  history.Applied(11, 3);
  history.Applied(12, 3);  // it changed nothing that people see
  history.Applied(14, 6);  // several at once
  EXPECT_EQ(history.VersionAt(3), 11u);
  EXPECT_EQ(history.VersionAt(5), 11u);
  EXPECT_EQ(history.VersionAt(6), 14u);
  EXPECT_FALSE(history.VersionAt(2).has_value());
  EXPECT_FALSE(history.VersionAt(7).has_value());
}

}  // namespace
}  // namespace storpool::metadata
