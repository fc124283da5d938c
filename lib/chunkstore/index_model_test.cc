// Random changes, crashes and limits against a plain model (design 4.4 to 4.10). Each repeat takes
// the next seeds: --gtest_repeat=N, from --gtest_random_seed=FIRST on.
#include "lib/chunkstore/testing/index_model.h"

#include "gtest/gtest-spi.h"
#include "lib/chunkstore/format/superblock.h"

namespace storpool::chunkstore {
namespace {

using Loss = std::function<bool(const env::DeviceIo&)>;

IndexLimits RandomLimits(Random& random) {
  return {.memory_table_bytes = uint64_t{2048} << random.Below(6),
          .backlog_rows = uint64_t{8} << random.Below(10),
          .replay_rows = uint64_t{256} << random.Below(8),
          .cache_bytes = random.OneIn(1, 2) ? 0 : uint64_t{300 << 10} << random.Below(4),
          .table_pages = static_cast<uint32_t>(2 + random.Below(4))};
}

// Requests overtake each other, and some take long.
env::MemoryDisk::Latency RandomLatency(uint64_t seed) {
  return [random = Random(seed)](const env::DeviceIo&) mutable {
    return Duration::Micros(static_cast<int64_t>(random.Below(random.OneIn(1, 30) ? 3000 : 60)));
  };
}

void Work(StoreLife& life, IndexModel& model, const env::MemoryDisk& disk, uint64_t steps) {
  for (uint64_t i = 0; i < steps && life.failure().ok() && !disk.power_lost(); ++i) {
    model.Step(life);
    if (model.random().OneIn(1, 2)) life.reactor().AdvanceBy(Duration::Micros(150));
  }
}

// Returns how many segments were used again.
uint64_t RunSeed(uint64_t seed, const Loss& loss = nullptr, bool upgrades = false) {
  SCOPED_TRACE("seed " + std::to_string(seed));
  BufferPool pool;
  IndexModel model(seed);
  Random& random = model.random();
  env::MemoryDisk disk({.size_bytes = (52 + random.Below(40)) << 20,
                        .sector_bytes = seed % 3 == 0 ? 4096u : 512u,
                        .rotational = seed % 4 == 0,
                        .can_discard = true});
  EXPECT_TRUE(StoreLife(&disk, pool).Format({.disk = DiskId(1), .store = StoreId(seed + 1)}).ok());
  uint64_t durable = 0;
  uint64_t discards = 0;
  for (int round = 0; round < 8 && !testing::Test::HasFailure(); ++round) {
    SCOPED_TRACE("life " + std::to_string(round));
    const IndexLimits limits = RandomLimits(random);
    if (random.OneIn(1, 3)) {
      disk.CutPowerAt(disk.operations() + 1 + random.Below(120));
      (void)StoreLife(&disk, pool).Open(limits);
      disk.PowerCut(random);
      disk.CutPowerAt(0);
    }
    {
      StoreLife life(&disk, pool);
      const absl::Status opened = life.Open(limits);
      EXPECT_TRUE(opened.ok()) << opened;
      if (!life.open()) break;
      EXPECT_FALSE(life.store().damaged());
      model.Survived(life, durable);
      model.Verify(life);
      EXPECT_TRUE(life.store().repairs().empty());
      if (upgrades && round > 0) life.store().UpgradeFormat();
      life.device().LoseWrites(loss);
      disk.set_latency(RandomLatency(seed));
      Work(life, model, disk, 200 + random.Below(600));
      disk.set_latency(nullptr);
      life.reactor().AdvanceBy(Duration::Seconds(1));
      if (random.OneIn(1, 2)) model.Verify(life);
      if (random.OneIn(1, 6)) {
        EXPECT_TRUE(life.Close().ok());
      } else {
        disk.set_latency(RandomLatency(seed));
        disk.CutPowerAt(disk.operations() + 1 + random.Below(500));
        Work(life, model, disk, 400);
      }
      EXPECT_TRUE(life.failure().ok()) << life.failure();
      durable = life.durable();
      discards += life.device().counters().discards;
    }
    model.ForgetReads();
    disk.set_latency(nullptr);
    disk.CutPowerAt(0);
    if (random.OneIn(1, 3)) disk.LandAbandoned();
    disk.PowerCut(random);
  }
  return discards;
}

TEST(IndexModelTest, HoldsWhatTheModelHolds) {
  static uint64_t next_seed = GTEST_FLAG_GET(random_seed);
  uint64_t reused = 0;
  for (int i = 0; i < 4 && !HasFailure(); ++i) reused += RunSeed(next_seed++);
  EXPECT_GT(reused, 20u);
}

TEST(IndexModelTest, HoldsItAlsoAfterTheChangeToFormat3) {
  static uint64_t next_seed = GTEST_FLAG_GET(random_seed);
  for (int i = 0; i < 2 && !HasFailure(); ++i) RunSeed(next_seed++, nullptr, /*upgrades=*/true);
}

// Merges and the cleaner compete for the last free segment, while emptied ones wait.
TEST(IndexModelTest, ACheckpointComesBeforeTheLastSegmentIsUsedUp) { RunSeed(200892); }

// Returns whether the stop had ended before its device operation of that number.
bool CutPowerInStop(uint64_t operation) {
  SCOPED_TRACE("operation " + std::to_string(operation));
  BufferPool pool;
  IndexModel model(1);
  env::MemoryDisk disk({.size_bytes = 160 << 20, .sector_bytes = 4096, .rotational = true});
  EXPECT_TRUE(StoreLife(&disk, pool).Format({.disk = DiskId(1), .store = StoreId(1)}).ok());
  uint64_t durable = 0;
  bool stopped = false;
  {
    StoreLife life(&disk, pool);
    const IndexLimits limits{.memory_table_bytes = 256 << 10,
                             .backlog_rows = 4096,
                             .replay_rows = 1024,
                             .cache_bytes = 1 << 20,
                             .table_pages = 16};
    EXPECT_TRUE(life.Open(limits).ok());
    for (int i = 0; i < 60; ++i) model.Step(life);
    life.Idle();  // A new disk announces few; this makes a checkpoint.
    for (int i = 0; i < 130; ++i) model.Step(life);
    disk.CutPowerAt(disk.operations() + operation);
    stopped = life.Close().ok();
    durable = life.durable();
  }
  model.ForgetReads();
  disk.CutPowerAt(0);
  Random random(operation);
  disk.PowerCut(random);
  StoreLife life(&disk, pool);
  EXPECT_TRUE(life.Open().ok());
  if (!life.open()) return true;
  EXPECT_FALSE(life.store().damaged());
  model.Survived(life, durable);
  model.Verify(life);
  return stopped;
}

// A root of this hard disk announces more segments than that of a stop may, so the stop takes some
// back, while the log has yet to go on into others.
TEST(IndexModelTest, AStopLosesNothingWhereverPowerFails) {
  uint64_t operation = 1;
  while (!CutPowerInStop(operation) && !HasFailure()) ASSERT_LT(++operation, 300u);
  EXPECT_GT(operation, 10u);
}

bool IsFoundOut(const Loss& loss) {
  testing::TestPartResultArray found;
  const testing::ScopedFakeTestPartResultReporter reporter(
      testing::ScopedFakeTestPartResultReporter::INTERCEPT_ONLY_CURRENT_THREAD, &found);
  RunSeed(1, loss);
  return found.size() > 0;
}

TEST(IndexModelTest, FindsALostTable) {
  int tables = 0;
  EXPECT_TRUE(IsFoundOut([&](const env::DeviceIo& io) {
    BatchHeader batch;
    return LooksLikeBatch({io.slices[0].data, io.slices[0].size_bytes}, &batch) &&
           batch.stream == static_cast<uint8_t>(StreamId::kIndex) && batch.payload_blocks > 0 &&
           ++tables % 50 == 0;
  }));
}

// A full disk, on which the tables that cleaning makes take what it frees.
TEST(IndexModelTest, CleaningThatGetsNowhereEnds) { RunSeed(20295); }

// Space is then used again that the root on the disk still needs.
TEST(IndexModelTest, FindsAStaleRoot) {
  EXPECT_TRUE(IsFoundOut([](const env::DeviceIo& io) {
    Superblock superblock;
    return io.slices[0].size_bytes == kSuperblockBytes &&
           DecodeSuperblock({io.slices[0].data, kSuperblockBytes}, &superblock).ok();
  }));
}

}  // namespace
}  // namespace storpool::chunkstore
