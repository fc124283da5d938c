// Each condition under which a cell is used again (design 4.22).
#include <vector>

#include "gtest/gtest.h"
#include "lib/chunkstore/state/segment_table.h"

namespace storpool::chunkstore {
namespace {

// One segment of four cells: the first stays full, the second is the one under test.
class CellTableTest : public testing::Test {
 protected:
  CellTableTest() {
    EXPECT_TRUE(table_.MakeSomeRows());
    for (uint32_t i = 0; i < table_.size(); ++i) table_.ListIfFree(i);
    table_.EndRestore();
    for (int i = 0; i < 4; ++i) cells_.push_back(Write());
    cell_ = cells_[1];
  }
  uint64_t Write(bool wants_two = false) {
    const uint64_t cell =
        table_.TakeCell(kCellBlocks, wants_two, true).value_or(CellPlace()).location;
    for (uint64_t i = 0; i < kCellBlocks; ++i) table_.AddIndexed(cell + i * kUnitsPerBlock);
    table_.DropHeld(cell, kCellBlocks);
    return cell;
  }
  void Overwrite(uint64_t cell, uint32_t blocks = kCellBlocks) {
    for (uint64_t i = 0; i < blocks; ++i) table_.DropIndexed(cell + i * kUnitsPerBlock);
  }
  void BeginCheckpoint() {
    table_.BeginCheckpoint(0);
    snapshot_ = table_.SnapshotCells();
  }
  void WriteContents() { table_.FindEmptiedCells(0, (*snapshot_[0])[0]); }
  void Checkpoint() {
    BeginCheckpoint();
    WriteContents();
    table_.CheckpointDurable();
  }
  uint64_t CountFree() {
    while (table_.MayReleaseCells()) table_.FreeCells(table_.ReleaseCells());
    return table_.cells().free_count();
  }

  SegmentTable table_{Superblock{
      .segment_bytes = OffsetOfCell(4), .segments = 6, .root = {}, .extension = {}, .journal = {}}};
  std::vector<uint64_t> cells_;
  uint64_t cell_ = 0;
  CellTable::Snapshot snapshot_;
};

TEST_F(CellTableTest, ACellIsUsedAgainOnlyWhenTheCheckpointIsDurable) {
  Overwrite(cell_);
  BeginCheckpoint();
  WriteContents();
  EXPECT_EQ(CountFree(), 0u);
  table_.CheckpointDurable();
  EXPECT_EQ(CountFree(), 1u);
  Checkpoint();
  EXPECT_EQ(CountFree(), 1u);
  EXPECT_EQ(Write(), cell_);
}

TEST_F(CellTableTest, ACheckpointThatBeganEarlierDoesNotCount) {
  BeginCheckpoint();
  Overwrite(cell_);
  WriteContents();
  table_.CheckpointDurable();
  EXPECT_EQ(CountFree(), 0u);
  Checkpoint();
  EXPECT_EQ(CountFree(), 1u);
}

TEST_F(CellTableTest, OneIndexedBlockKeepsIt) {
  Overwrite(cell_, kCellBlocks - 1);
  Checkpoint();
  EXPECT_EQ(CountFree(), 0u);
}

TEST_F(CellTableTest, AWriteOrAPendingEntryKeepsIt) {
  Overwrite(cell_);
  Checkpoint();
  ASSERT_EQ(CountFree(), 1u);
  ASSERT_TRUE(table_.TakeCell(kCellBlocks, false, false).has_value());
  Checkpoint();
  EXPECT_EQ(CountFree(), 0u);
  table_.DropHeld(cell_, kCellBlocks);
  Checkpoint();
  EXPECT_EQ(CountFree(), 1u);
}

TEST_F(CellTableTest, AReadKeepsIt) {
  table_.AddReader(cell_);
  Overwrite(cell_);
  Checkpoint();
  EXPECT_EQ(CountFree(), 0u);
  table_.DropReader(cell_);
  EXPECT_EQ(CountFree(), 1u);
}

TEST_F(CellTableTest, ACountThatOverflowsFreesNothing) {
  for (uint32_t i = 0; i < kCellBlocks; ++i) table_.AddIndexed(cell_);
  Checkpoint();
  EXPECT_EQ(CountFree(), 0u);
}

TEST_F(CellTableTest, AVictimIsNotFilledAgain) {
  Overwrite(cell_);
  Checkpoint();
  ASSERT_EQ(CountFree(), 1u);
  Overwrite(cells_[2]);
  Checkpoint();
  table_.RetireCells(0);
  EXPECT_EQ(CountFree(), 0u);
}

TEST_F(CellTableTest, AnEmptySegmentGivesUpItsCells) {
  Overwrite(cell_);
  Checkpoint();
  ASSERT_EQ(CountFree(), 1u);
  for (const int i : {0, 2, 3}) Overwrite(cells_[i]);
  EXPECT_EQ(CountFree(), 0u);
  EXPECT_EQ(table_.emptied_count(), 1u);
}

TEST_F(CellTableTest, WhatWasEmptyInAnEarlierUseOfTheSegmentIsNotFree) {
  Overwrite(cell_);
  Checkpoint();
  for (const int i : {0, 2, 3}) Overwrite(cells_[i]);
  Checkpoint();
  table_.Free(table_.Release());
  for (uint32_t i = 0; i < 4 * table_.size(); ++i) ASSERT_NE(Write(), 0u);
  EXPECT_EQ(CountFree(), 0u);
}

// Its discard could otherwise arrive after the segment's next use has begun.
TEST_F(CellTableTest, ARetiredSegmentReleasesNoCell) {
  Overwrite(cell_);
  Checkpoint();
  table_.RetireCells(0);
  EXPECT_EQ(table_.ReleaseCells().cells, 0u);
}

// A killed process may still be writing to any cell that was free.
TEST_F(CellTableTest, NoneIsFreeBetweenOpeningAndACheckpoint) {
  CellTable opened(OffsetOfCell(4));
  opened.Restore({.indexed_blocks = {kCellBlocks}}, /*held_blocks=*/0);
  const auto is_read = [](uint32_t) { return false; };
  EXPECT_EQ(opened.free_count(), 0u);
  EXPECT_FALSE(opened.MayRelease(is_read));
  opened.FindEmptied(0, 1, (*opened.BeginCheckpoint()[0])[0]);
  opened.CheckpointDurable();
  EXPECT_EQ(opened.Release(is_read).cells, 0b1110u);
}

TEST_F(CellTableTest, AWriteOfTwoRangesGetsNeighbours) {
  for (const int i : {0, 2, 3}) Overwrite(cells_[i]);
  Checkpoint();
  ASSERT_EQ(CountFree(), 3u);
  EXPECT_EQ(Write(/*wants_two=*/true), cells_[2]);
  EXPECT_EQ(Write(), cells_[3]);
}

}  // namespace
}  // namespace storpool::chunkstore
