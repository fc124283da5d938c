// What must not grow with a drive, counted in steps, reads and bytes (design 4.4, 4.6).
#include <bit>
#include <memory>
#include <set>
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/random.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/shared_budget.h"
#include "lib/chunkstore/testing/sparse_device.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kChunks = 60'000;

class ScaleTest : public testing::Test {
 protected:
  ScaleTest() : medium_({.size_bytes = uint64_t{1} << 40, .sector_bytes = 4096}) {
    SparseStore(medium_).Format();
  }
  void WriteScattered(SparseStore& store, uint64_t blocks) {
    for (uint64_t i = 0; i < blocks; ++i) {
      store.Write(random_.Below(kChunks * kBlocksPerChunk), 1);
      if (i % 32 == 31) store.Finish();
    }
    store.Finish();
  }

  SparseMedium medium_;
  Random random_{1};
};

// Through checkpoints and merges, and the end of all that was written.
TEST_F(ScaleTest, NoTurnIsLongAndMemoryStaysWithinTheBudget) {
  SparseStore* watched = nullptr;
  uint64_t began_at = 0;
  uint64_t longest = 0;
  uint64_t memory_bytes = 0;
  SparseStore store(medium_, [&](bool begins) {
    if (watched == nullptr) return;
    const StoreUsage usage = watched->store().usage();
    if (!begins) longest = std::max(longest, usage.steps - began_at);
    began_at = usage.steps;
    memory_bytes = std::max(memory_bytes, usage.memory_bytes);
  });
  store.Open(1, kBudgetBytesMin);
  watched = &store;
  WriteScattered(store, 300'000);
  store.store().AppendDropLineage(LineageId(1));
  store.Rest();
  EXPECT_EQ(store.store().usage().stored_bytes, 0u);
  EXPECT_GT(store.store().usage().steps, 500 * kTurnSteps);
  EXPECT_LT(longest, 4 * kTurnSteps);
  EXPECT_LE(memory_bytes, MemoryBytesAllowed(kBudgetBytesMin, medium_.info().size_bytes));
}

TEST(SharedBudgetTest, GrowsToTheTargetAndShrinksToTheLimit) {
  SharedBudget budget(uint64_t{1} << 30, uint64_t{2} << 30);
  std::vector<uint64_t> shares_mib;
  for (uint32_t stores = 1; stores <= 64; ++stores) {
    budget.Join();
    if (std::has_single_bit(stores)) shares_mib.push_back(budget.ShareBytes(256 << 20) >> 20);
  }
  EXPECT_EQ(shares_mib, (std::vector<uint64_t>{1024, 512, 256, 256, 128, 64, 64}));
}

TEST(SharedBudgetTest, AnIdleStoreReturnsMemoryWhenOthersOpen) {
  constexpr uint64_t kAllBytes = uint64_t{1} << 30;
  const auto budget = std::make_shared<SharedBudget>(kAllBytes, kAllBytes);
  SparseMedium medium({.size_bytes = uint64_t{128} << 30, .sector_bytes = 4096});
  const uint64_t own_bytes = MemoryBytesAllowed(kBudgetBytesMin, medium.info().size_bytes);
  {
    SparseStore store(medium);
    store.Format();
    store.Open(1, kBudgetBytesMin, budget);
    store.set_spares_medium(true);
    for (uint64_t mib = 0; store.store().usage().memory_bytes <= own_bytes; ++mib) {
      ASSERT_LT(mib, 100'000u) << "the cache does not outgrow the store's own budget";
      store.Write(mib * kRequestBlocksMax, kRequestBlocksMax);
      store.Finish();
    }
    store.Rest();
    const uint64_t alone_bytes = store.store().usage().memory_bytes;
    for (int others = 0; others < 15; ++others) budget->Join();
    store.Pause(Duration::Seconds(11));
    EXPECT_LT(store.store().usage().memory_bytes, std::min(own_bytes, alone_bytes) - (8 << 20));
  }
  EXPECT_EQ(budget->ShareBytes(kBudgetBytesMin), kAllBytes / 15) << "a closed store has left";
}

class DropTest : public ScaleTest, public testing::WithParamInterface<bool> {};

// With a chunk that is written again, and a stop or a kill, while most of them have yet to go.
TEST_P(DropTest, TheChunksOfALineageAreGoneAtOnceAndGoInPieces) {
  constexpr uint64_t kMany = 50'000;
  {
    SparseStore store(medium_);
    store.Open(1);
    for (uint64_t chunk = 0; chunk < kMany; ++chunk) store.Write(chunk * kBlocksPerChunk, 1);
    store.Rest();
    store.store().AppendDropLineage(LineageId(1));
    Entry pending;
    pending.place = {LineageId(1), ChunkIndex(kMany - 3), LayerId(1), {5, 1}};
    pending.version = Version(Epoch(2), 1);
    pending.kind = EntryKind::kHole;
    pending.arrival = Arrival::kPending;
    store.store().AppendEntry(ChainId(TableId(1), (kMany - 3) % 256), std::move(pending));
    store.Write((kMany - 1) * kBlocksPerChunk + 1, 1);
    store.Finish();
    EXPECT_GT(store.store().usage().chunks, kMany * 3 / 4);
    const auto extent_of = [&](uint32_t chunk) {
      return store.store().Extent({LineageId(1), ChunkIndex(chunk)}, {0, kBlocksPerChunk});
    };
    EXPECT_EQ(extent_of(kMany - 3), (BlockRange{5, 1}));
    EXPECT_EQ(extent_of(kMany - 2).count, 0u);
    EXPECT_EQ(extent_of(kMany - 1), (BlockRange{1, 1}));
    EXPECT_EQ(store.store().ChunksAbove(ChainId(TableId(1), (kMany - 1) % 256), {}).size(), 1u);
    if (GetParam()) store.Close();
  }
  SparseStore store(medium_);
  store.Open(2);
  store.Rest();
  EXPECT_EQ(store.store().usage().chunks, 2u);  // One has only what is pending.
  EXPECT_EQ(store.store().usage().entries, 1u);
  EXPECT_EQ(store.store().usage().stored_bytes, kBlockBytes);
}
INSTANTIATE_TEST_SUITE_P(Stops, DropTest, testing::Bool());

TEST_F(ScaleTest, AWriteForWhichNoPartWaitsLeavesNoTurnBehind) {
  SparseStore store(medium_);
  store.Open(1);
  WriteScattered(store, 1);
  store.Rest();
  WriteScattered(store, 1);
  EXPECT_FALSE(store.Turn());
}

TEST_F(ScaleTest, ASecondBatchIsBegunOnlyWhenItIsWorthItsFlush) {
  SparseStore store(medium_);
  store.Open(1);
  const auto go_side_by_side = [&](uint32_t first_blocks, uint32_t second_blocks) {
    store.Pause();
    const uint64_t before = store.device().counters().writes;
    store.Write(0, first_blocks);
    store.Turn();
    store.Write(0, second_blocks);
    store.Turn();
    const uint64_t writes = store.device().counters().writes - before;
    store.Finish();
    return writes == 2;
  };
  EXPECT_TRUE(go_side_by_side(4, 4));
  EXPECT_FALSE(go_side_by_side(4, 3));
  EXPECT_FALSE(go_side_by_side(5, 9));
  EXPECT_FALSE(go_side_by_side(32, 63));
  EXPECT_TRUE(go_side_by_side(32, 64));
  EXPECT_TRUE(go_side_by_side(33, 33));
}

TEST_F(ScaleTest, OpeningReadsNothingForEachSegment) {
  {
    SparseStore store(medium_);
    store.Open(1);
    WriteScattered(store, 20'000);
    store.Close();
  }
  SparseStore store(medium_);
  store.Open(2);
  EXPECT_LT(store.device().counters().reads, 100u);
  EXPECT_GT(store.store().usage().entries, 19'900u);
}

// What they replace counts as stored until they are settled.
TEST_F(ScaleTest, SmallWritesGatherUpToALimitAndUntilTheLogFallsIdle) {
  SparseStore store(medium_);
  store.Open(1);
  for (uint64_t block = 0; block < kBlocksPerChunk; block += kRequestBlocksMax) {
    store.Write(block, kRequestBlocksMax);
  }
  const auto extra_blocks = [&] {
    return store.store().usage().stored_bytes / kBlockBytes - kBlocksPerChunk;
  };
  uint64_t most = 0;
  for (int batch = 0; batch < 200; ++batch) {
    for (int i = 0; i < 32; ++i) store.Write(random_.Below(kBlocksPerChunk), 1);
    store.Rest();
    most = std::max(most, extra_blocks());
  }
  EXPECT_GT(most, 512u);
  EXPECT_LT(most, 1024u);
  store.Pause();
  EXPECT_EQ(extra_blocks(), 0u);
}

// After an opening no page is in the cache, so the trim comes through the backlog, too.
TEST_F(ScaleTest, ATrimDoesNotWaitWithSmallWritesThatGather) {
  {
    SparseStore store(medium_);
    store.Open(1);
    store.Write(0, kRequestBlocksMax);
    store.Close();
  }
  SparseStore store(medium_);
  store.Open(2);
  Entry trim;
  trim.place = {LineageId(1), ChunkIndex(0), LayerId(1), {0, kRequestBlocksMax}};
  trim.version = Version(Epoch(2), 1);
  trim.kind = EntryKind::kHole;
  trim.arrival = Arrival::kCommitted;
  store.store().AppendEntry(ChainId(TableId(1), 0), std::move(trim));
  store.Write(kBlocksPerChunk, 1);
  store.Rest();
  EXPECT_EQ(store.store().usage().stored_bytes, kBlockBytes);
}

// So many take a millisecond.
TEST_F(ScaleTest, ATurnReplaysNoMoreThan400SmallWrites) {
  constexpr uint64_t kWrites = 100'000;
  {
    SparseStore store(medium_);
    store.Open(1);
    for (uint64_t i = 0; i < kWrites; ++i) store.Write(random_.Below(kChunks * kBlocksPerChunk), 1);
    store.Finish();
  }
  uint64_t turns = 0;
  SparseStore store(medium_, [&](bool begins) { turns += begins ? 1 : 0; });
  store.Open(2);
  EXPECT_GT(turns - store.device().counters().reads, kWrites / 400);
}

// One read of a hard disk brings all of these contents. To check them is the first 15 % of opening.
TEST(OpeningTest, WhatOneReadBringsIsCheckedInSeveralTurns) {
  SparseMedium medium({.size_bytes = uint64_t{1} << 40, .sector_bytes = 4096, .rotational = true});
  {
    SparseStore store(medium);
    store.Format();
    store.Open(1);
    for (uint64_t chunk = 0; chunk < kChunks; ++chunk) store.Write(chunk * kBlocksPerChunk, 1);
    store.Finish();
    store.Close();
  }
  std::set<uint32_t> seen;
  SparseStore store(medium, [&](bool) {
    if (store.opened_percent() < 15) seen.insert(store.opened_percent());
  });
  store.Open(2);
  EXPECT_GT(seen.size(), 5u);
}

// Its segments have 4 MiB, so the seeks for their headers limit how many a root announces.
class SmallHardDiskTest : public testing::Test {
 protected:
  static constexpr env::DeviceInfo kDisk = {
      .size_bytes = uint64_t{4} << 30, .sector_bytes = 4096, .rotational = true};

  static void WriteMibs(SparseStore& store, uint64_t first, uint64_t count) {
    for (uint64_t mib = first; mib < first + count; ++mib) {
      store.Write(mib * kRequestBlocksMax, kRequestBlocksMax);
      store.Finish();
    }
  }
  // The drive's part of it, at 8 ms a seek and 150 MB/s.
  static double SecondsOfOpening(SparseMedium& medium, uint32_t epoch) {
    SparseStore store(medium);
    store.Open(epoch);
    const env::Device::Counters did = store.device().counters();
    return static_cast<double>(store.device().seeks()) * 8e-3 +
           static_cast<double>(did.bytes_read + did.bytes_written) / 150e6;
  }
  static uint64_t CheckpointsOf(const SparseMedium& medium) {
    std::vector<uint8_t> block(kSuperblockBytes);
    medium.Read(0, {block.data(), block.size()});
    Superblock superblock;
    EXPECT_TRUE(DecodeSuperblock(block, &superblock).ok());
    return superblock.root.checkpoint;
  }
};

TEST_F(SmallHardDiskTest, HasACheckpointForEach192MibAndOpensInTime) {
  for (const bool stops : {false, true}) {
    SparseMedium medium(kDisk);
    {
      SparseStore store(medium);
      store.Format();
      store.Open(1);
      WriteMibs(store, 0, 60);
      const uint64_t before = CheckpointsOf(medium);
      WriteMibs(store, 60, 1870);  // The next one is all but due.
      EXPECT_EQ(CheckpointsOf(medium) - before, 9u);
      if (stops) store.Close();
    }
    EXPECT_LT(SecondsOfOpening(medium, 2), stops ? 0.7 : 4.0);
  }
}

// Of a drive whose process was killed while it wrote over its data: whether what that has replaced
// is known to be free when the drive opens.
bool OpensWithItsBacklogSettled(uint64_t size_bytes) {
  constexpr uint64_t kBlocks = (512 << 20) / kBlockBytes;
  SparseMedium medium({.size_bytes = size_bytes, .sector_bytes = 4096});
  SparseStore(medium).Format();
  Random random(1);
  {
    SparseStore store(medium);
    store.Open(1);
    for (uint64_t block = 0; block < kBlocks; block += kRequestBlocksMax) {
      store.Write(block, kRequestBlocksMax);
      store.Finish();
    }
    store.Close();
  }
  {
    SparseStore store(medium);
    store.Open(2);
    for (int i = 0; i < 2000; ++i) store.Write(random.Below(kBlocks), 1);
    store.Finish();
  }
  SparseStore store(medium);
  store.Open(3);
  const uint64_t stored_bytes = store.store().usage().stored_bytes;
  store.Rest();
  EXPECT_EQ(store.store().usage().stored_bytes, kBlocks * kBlockBytes);
  return stored_bytes == kBlocks * kBlockBytes;
}

TEST(OpeningTest, WaitsForTheBacklogOnlyWhereRoomIsShort) {
  EXPECT_TRUE(OpensWithItsBacklogSettled(uint64_t{1} << 30));
  EXPECT_FALSE(OpensWithItsBacklogSettled(uint64_t{1} << 40));
}

uint64_t TurnsOfOpening(uint64_t size_bytes) {
  SparseMedium medium({.size_bytes = size_bytes, .sector_bytes = 4096});
  SparseStore(medium).Format();
  uint64_t turns = 0;
  SparseStore(medium, [&](bool begins) { turns += begins; }).Open(1);
  return turns;
}

// A turn makes the rows of 4,096 segments, or walks over 65,536 for one of three lists.
TEST(OpeningTest, GoesThroughTheSegmentsInPieces) {
  constexpr uint64_t kMoreSegments = (uint64_t{15} << 40) / (32 << 20);
  EXPECT_GE(TurnsOfOpening(uint64_t{16} << 40) - TurnsOfOpening(uint64_t{1} << 40),
            kMoreSegments / 4'096 + 3 * kMoreSegments / 65'536 - 3);
}

TEST_F(ScaleTest, OnlyAfterAKillIsTheRestOfTheLogsSegmentSearched) {
  const auto bytes_read_by_opening = [this](uint32_t epoch, bool stops) {
    SparseStore store(medium_);
    store.Open(epoch);
    const uint64_t bytes = store.device().counters().bytes_read;
    WriteScattered(store, 10);
    if (stops) store.Close();
    return bytes;
  };
  bytes_read_by_opening(1, /*stops=*/true);
  EXPECT_LT(bytes_read_by_opening(2, /*stops=*/false), 8u << 20);
  EXPECT_GT(bytes_read_by_opening(3, /*stops=*/false), 24u << 20);
}

TEST_F(ScaleTest, NoWitnessIsWrittenBetweenWritesThatFollowClosely) {
  SparseStore store(medium_);
  store.Open(1);
  const uint64_t before = store.device().counters().writes;
  for (int i = 0; i < 20; ++i) {
    WriteScattered(store, 1);
    store.Pause(Duration::Millis(15));
  }
  EXPECT_EQ(store.device().counters().writes - before, 20u);
  store.Pause(Duration::Millis(15));
  EXPECT_EQ(store.device().counters().writes - before, 21u);
}

// No life lasts until a checkpoint is due by what it has written itself.
TEST_F(ScaleTest, KillAfterKillReplayStaysBounded) {
  for (uint32_t life = 1; life <= 12; ++life) {
    SparseStore store(medium_);
    store.Open(life);
    EXPECT_LT(store.device().counters().bytes_read, uint64_t{1} << 31) << life;
    for (uint64_t mib = 0; mib < 500; ++mib) {
      store.Write(mib * kRequestBlocksMax, kRequestBlocksMax);
      store.Finish();
    }
  }
}

}  // namespace
}  // namespace storpool::chunkstore
