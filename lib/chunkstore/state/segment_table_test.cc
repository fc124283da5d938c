// Who may take a segment whose announcement a checkpoint has taken back (design 4.6), and when a
// live map answers (4.9).
#include "lib/chunkstore/state/segment_table.h"

#include <vector>

#include "gtest/gtest.h"

namespace storpool::chunkstore {
namespace {

using Segments = std::vector<uint32_t>;

class SegmentTableTest : public testing::Test {
 protected:
  SegmentTableTest() {
    EXPECT_TRUE(table_.MakeSomeRows());
    for (uint32_t i = 0; i < table_.size(); ++i) table_.ListIfFree(i);
    table_.EndRestore();
  }
  Segments Checkpoint(uint32_t count) {
    Segments announced = table_.BeginCheckpoint(count);
    table_.CheckpointDurable();
    return announced;
  }
  Segments TakeAll(StreamId stream) {
    Segments taken;
    while (const auto segment = table_.Take(stream)) taken.push_back(*segment);
    return taken;
  }

  SegmentTable table_{Superblock{
      .segment_bytes = 4 << 20, .segments = 6, .root = {}, .extension = {}, .journal = {}}};
};

TEST_F(SegmentTableTest, WhatIsAnnouncedNoMoreIsFreeForAllButTheLog) {
  EXPECT_EQ(Checkpoint(5), (Segments{0, 1, 2, 3, 4}));
  EXPECT_EQ(table_.BeginCheckpoint(3), (Segments{0, 1, 2}));
  EXPECT_EQ(TakeAll(StreamId::kLog), (Segments{0, 1, 2}));
  EXPECT_EQ(TakeAll(StreamId::kIndex), (Segments{3, 4, 5}));
  EXPECT_EQ(table_.free_count(), 0u);
}

TEST_F(SegmentTableTest, AnEmptiedOneThatIsAnnouncedNoMoreIsTakenOnlyOnceItIsFree) {
  ASSERT_EQ(table_.Take(StreamId::kIndex), 0u);
  table_.Close(0);
  EXPECT_EQ(Checkpoint(6), (Segments{1, 2, 3, 4, 5, 0}));
  EXPECT_EQ(Checkpoint(5), (Segments{1, 2, 3, 4, 5}));
  EXPECT_EQ(TakeAll(StreamId::kIndex), (Segments{1, 2, 3, 4, 5}));
  table_.Free(table_.Release());
  EXPECT_EQ(TakeAll(StreamId::kLog), Segments{});
  EXPECT_EQ(TakeAll(StreamId::kIndex), Segments{0});
}

class LiveMapTest : public SegmentTableTest {
 protected:
  LiveMapTest() {
    table_.LimitLiveMaps(1 << 20);
    EXPECT_EQ(table_.Take(StreamId::kSurvivors1), 0u);
    table_.AddIndexed(first_);
  }
  std::optional<bool> IsIndexed(uint64_t location) const { return table_.IsIndexed(location, 1); }

  const uint64_t first_ = table_.LocationOf(0) + 3;
  const uint64_t second_ = first_ + kUnitsPerBlock;
};

TEST_F(LiveMapTest, FollowsTheIndexAlsoWhenAnEntryChangesItsKey) {
  EXPECT_EQ(IsIndexed(second_), false);
  table_.AddIndexed(first_);
  table_.DropIndexed(first_);
  EXPECT_EQ(IsIndexed(first_), true);
  table_.DropIndexed(first_);
  EXPECT_EQ(IsIndexed(first_), false);
}

TEST_F(LiveMapTest, SaysNothingOfAnEarlierUseOfTheSegment) {
  table_.Close(0);
  table_.DropIndexed(first_);
  Checkpoint(0);
  table_.Free(table_.Release());
  EXPECT_EQ(table_.live_map_bytes(), 0u);
  ASSERT_EQ(TakeAll(StreamId::kSurvivors1).back(), 0u);
  table_.AddIndexed(first_);
  EXPECT_EQ(table_.IsIndexed(first_, table_[0].sequence), true);
  EXPECT_EQ(IsIndexed(first_), std::nullopt);
}

TEST_F(LiveMapTest, IsDroppedIfItDisagreesWithTheCount) {
  table_.CheckLiveMap(0);
  EXPECT_EQ(IsIndexed(first_), true);
  table_.AddIndexed(first_);
  table_.CheckLiveMap(0);
  EXPECT_EQ(IsIndexed(first_), std::nullopt);
}

TEST_F(LiveMapTest, MapsStayWithinTheirLimit) {
  const uint64_t one_bytes = table_.live_map_bytes();
  table_.LimitLiveMaps(3 * one_bytes);
  TakeAll(StreamId::kSurvivors1);
  EXPECT_EQ(table_.live_map_bytes(), 3 * one_bytes);
  table_.LimitLiveMaps(one_bytes - 1);
  EXPECT_EQ(table_.live_map_bytes(), 0u);
  EXPECT_EQ(IsIndexed(first_), std::nullopt);
}

}  // namespace
}  // namespace storpool::chunkstore
