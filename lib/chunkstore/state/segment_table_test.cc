// Who may take a segment whose announcement a checkpoint has taken back (design 4.6).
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

}  // namespace
}  // namespace storpool::chunkstore
