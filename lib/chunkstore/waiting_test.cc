// Who waits for what in a store, and what is said meanwhile and afterwards (design 4.4, 4.6).
#include <set>

#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

const ChainId kChain(TableId(1), 7);
const ChunkKey kKey{LineageId(11), ChunkIndex(3)};
const LayerId kLayer(1);

// Block 0 of the chunk is in a table, and nothing of that in memory.
class WaitingTest : public testing::Test {
 protected:
  WaitingTest() : disk_(uint64_t{64} << 20) {
    StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
    EXPECT_TRUE(life.Open().ok());
    Append(life, EntryKind::kData, kKey, {0, 1});
    EXPECT_TRUE(life.Close().ok());
  }
  uint64_t Append(StoreLife& life, EntryKind kind, ChunkKey key, BlockRange blocks) {
    const uint64_t position = life.store().AppendEntry(
        kChain, MakeEntry(pool_, kind, key, kLayer, blocks, Version(Epoch(1), ++sequence_),
                          Arrival::kCommitted));
    life.Run();
    return position;
  }
  absl::StatusOr<std::unique_ptr<ChunkStore>> Open(StoreLife& life, uint64_t budget_bytes,
                                                   uint32_t* percent) {
    absl::StatusOr<std::unique_ptr<ChunkStore>> store;
    ChunkStore::Open({life.device(), life.reactor(), pool_, log_, 1 << 30, budget_bytes, percent},
                     {}, [&](auto opened) { store = std::move(opened); });
    life.Run();
    return store;
  }

  BufferPool pool_;
  NullLog log_;
  env::MemoryDisk disk_;
  uint32_t sequence_ = 0;
};

TEST_F(WaitingTest, BesideWritesATurnHandsOverFewStrips) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open().ok());
  Append(life, EntryKind::kHole, kKey, {0, kBlocksPerChunk});
  Append(life, EntryKind::kData, kKey, {0, 1});
  model::Line line;
  line.lineage = kKey.lineage;
  line.version = LineVersion(2);
  line.layers = {{LayerId(2), kVolumeBytesMax, kVolumeBytesMax, false, line.version}};
  line.removed = {{kLayer, LayerId(2), kVolumeBytesMax, line.version}};
  life.store().AppendLine(line);
  const uint64_t steps_first = life.store().usage().steps;
  uint64_t steps_max = 0, steps_before = steps_first;
  while (life.reactor().RunTurn()) {
    const uint64_t steps = life.store().usage().steps;
    steps_max = std::max(steps_max, steps - std::exchange(steps_before, steps));
  }
  EXPECT_EQ(life.store().LineOf(kKey.lineage).handed_over, line.version);
  EXPECT_GT(steps_before - steps_first, kTurnSteps / 2);
  EXPECT_LT(steps_max, (steps_before - steps_first) / 3);
}

TEST_F(WaitingTest, WritesWaitForPagesOnlyWhenTheBacklogIsFull) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(kTinyLimits).ok());
  life.device().HoldReads(true);
  uint64_t last = 0;
  for (uint64_t i = 0; i < 3 * kTinyLimits.backlog_rows; ++i) {
    last = Append(life, EntryKind::kData, kKey, {0, 1});
  }
  EXPECT_EQ(life.durable(), kTinyLimits.backlog_rows + 1);
  life.device().HoldReads(false);
  life.Run();
  EXPECT_EQ(life.durable(), last);
  EXPECT_EQ(life.store().usage().stored_bytes, kBlockBytes);
}

TEST_F(WaitingTest, ATrimIsUnderWayUntilItsRoomIsFree) {
  const Version version(Epoch(1), ++sequence_);
  {
    StoreLife life(&disk_, pool_);
    ASSERT_TRUE(life.Open(kTinyLimits).ok());
    life.store().AppendEntry(kChain,
                             MakeEntry(pool_, EntryKind::kHole, kKey, kLayer, {0, 1}, version));
    life.Run();
    EXPECT_EQ(life.store().usage().trims_under_way, 1u);
    ASSERT_TRUE(life.Close().ok());
  }
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(kTinyLimits).ok());
  EXPECT_EQ(life.store().usage().trims_under_way, 1u);  // pending still
  life.device().HoldReads(true);
  life.store().SetCommitted(kChain, version);
  life.Run();
  EXPECT_EQ(life.store().usage().trims_under_way, 1u);  // in the backlog
  EXPECT_EQ(life.store().usage().stored_bytes, kBlockBytes);
  life.device().HoldReads(false);
  life.Run();
  EXPECT_EQ(life.store().usage().trims_under_way, 0u);
  EXPECT_EQ(life.store().usage().stored_bytes, 0u);
}

// Trims take next to no log, so its bytes would never stop them.
TEST_F(WaitingTest, TheLogWaitsForACheckpointThatIsFarBehind) {
  IndexLimits limits = kTinyLimits;
  limits.memory_table_bytes = 1 << 20;
  limits.backlog_rows = 1 << 20;
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(limits).ok());
  disk_.set_latency([](const env::DeviceIo& io) {
    return io.offset_bytes == 0 ? Duration::Seconds(1) : Duration();  // a superblock
  });
  uint64_t last = 0;
  for (uint32_t chunk = 0; chunk < 60; ++chunk) {
    last = Append(life, EntryKind::kHole, {LineageId(2), ChunkIndex(chunk)}, {0, kBlocksPerChunk});
  }
  // Each is a row for its 128 strips, its record and its batch.
  EXPECT_EQ(life.durable(), 2 * limits.replay_rows / 130 + 1);
  life.reactor().AdvanceBy(Duration::Seconds(10));
  EXPECT_EQ(life.durable(), last);
}

TEST_F(WaitingTest, AReadThatWaitsForPagesFindsWhatWasThereWhenItCame) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(kTinyLimits).ok());
  struct One : ReadOp {
    void OnDone(const absl::Status& status) override { EXPECT_TRUE(status.ok()) << status; }
    BlockResult result;
  } read;
  read.chunk = kKey;
  read.line = ViewOf(kKey, {{kLayer}});
  read.layer = kLayer;
  read.blocks = {0, 1};
  read.results = {&read.result, 1};
  life.device().HoldReads(true);
  life.store().Read(&read);
  life.store().AppendDiscardChain(kChain);
  Append(life, EntryKind::kData, kKey, {1, 1});
  life.device().HoldReads(false);
  life.Run();
  EXPECT_EQ(read.result.state, BlockResult::State::kData);
  EXPECT_EQ(life.store().usage().stored_bytes, kBlockBytes);
}

TEST_F(WaitingTest, AnOpeningSaysHowFarItIs) {
  {
    StoreLife life(&disk_, pool_);
    ASSERT_TRUE(life.Open().ok());
    for (int i = 0; i < 12; ++i) Append(life, EntryKind::kData, kKey, {0, kRequestBlocksMax});
  }
  uint32_t percent = 0;
  std::set<uint32_t> seen = {0};
  disk_.set_latency([&](const env::DeviceIo&) {
    EXPECT_GE(percent, *seen.rbegin());
    seen.insert(percent);
    return Duration();
  });
  StoreLife life(&disk_, pool_);
  EXPECT_TRUE(Open(life, kBudgetBytesMin, &percent).ok());
  EXPECT_GT(seen.size(), 4u);
  EXPECT_EQ(percent, 100u);
}

TEST_F(WaitingTest, TooSmallABudgetIsRefusedWithTheLeastOne) {
  StoreLife life(&disk_, pool_);
  const absl::Status status = Open(life, kBudgetBytesMin - 1, nullptr).status();
  EXPECT_NE(status.message().find("at least 64 MiB"), std::string::npos) << status;
}

// The sanitizers see whether it is touched afterwards.
TEST_F(WaitingTest, AStoreMayBeDestroyedWhenItHasClosed) {
  StoreLife life(&disk_, pool_);
  absl::StatusOr<std::unique_ptr<ChunkStore>> store = Open(life, kBudgetBytesMin, nullptr);
  ASSERT_TRUE(store.ok()) << store.status();
  (*store)->Close([&](const absl::Status&) { *store = nullptr; });
  life.Run();
  EXPECT_EQ(*store, nullptr);
}

}  // namespace
}  // namespace storpool::chunkstore
