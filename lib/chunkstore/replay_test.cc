// The log that an opening has to replay stays short, however the lives before it ended.
#include <vector>

#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

const ChainId kChain(TableId(1), 7);
const ChunkKey kKey{LineageId(11), ChunkIndex(3)};
const LayerId kLayer(1);
constexpr uint32_t kBlocksPerWrite = 16;
constexpr uint32_t kWritesPerCheckpoint = 8;
constexpr uint64_t kCheckpointLogBytes =
    uint64_t{kWritesPerCheckpoint} * kBlocksPerWrite * kBlockBytes;

class ReplayTest : public testing::Test {
 protected:
  ReplayTest() : disk_(uint64_t{1} << 30) {
    StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(5), .store = StoreId(99)}).ok());
  }
  void Write(StoreLife& life) {
    const Version version(Epoch(1), ++writes_);
    ASSERT_TRUE(life.store().Reserve(uint64_t{kBlocksPerWrite} * kBlockBytes));
    life.store().AppendEntry(
        kChain, MakeEntry(pool_, EntryKind::kData, kKey, kLayer, {0, kBlocksPerWrite}, version));
    life.Run();
    life.store().SetCommitted(kChain, version);
    life.Idle();
  }
  void ExpectLastWrite(StoreLife& life) const {
    EXPECT_TRUE(TestRead(life, kKey, {{kLayer}}, {0, 1}, true).Matches(0, {Epoch(1), writes_}));
  }
  uint64_t Checkpoints() const {
    std::vector<uint8_t> block(kSuperblockBytes);
    disk_.Read(SuperblockOffset(disk_.info().size_bytes, 0), block);
    Superblock superblock;
    EXPECT_TRUE(DecodeSuperblock(block, &superblock).ok());
    return superblock.root.checkpoint;
  }

  BufferPool pool_;
  env::MemoryDisk disk_;
  uint32_t writes_ = 0;
};

TEST_F(ReplayTest, ShortLivesMakeAsManyCheckpointsAsALongOne) {
  for (uint32_t i = 0; i <= 4 * kWritesPerCheckpoint; ++i) {
    StoreLife life(&disk_, pool_, kCheckpointLogBytes);
    ASSERT_TRUE(life.Open().ok());
    if (i > 0) ExpectLastWrite(life);
    Write(life);
  }
  EXPECT_EQ(Checkpoints(), 4);
}

// A power cut at each operation of an opening that finds too much log.
TEST_F(ReplayTest, AStoreThatIsFarBehindServesOnlyAfterItsCheckpoint) {
  {
    StoreLife life(&disk_, pool_);
    ASSERT_TRUE(life.Open().ok());
    for (uint32_t i = 0; i < 2 * kWritesPerCheckpoint; ++i) Write(life);
  }
  ASSERT_EQ(Checkpoints(), 0);
  const env::MemoryDisk before = disk_;
  ASSERT_TRUE(StoreLife(&disk_, pool_, kCheckpointLogBytes).Open().ok());
  const uint64_t last = disk_.operations();
  Random random(1);
  int opened = 0;
  for (uint64_t cut = last - 16; cut <= last + 1; ++cut) {  // before those it only reads
    disk_ = before;
    disk_.CutPowerAt(cut);
    if (StoreLife(&disk_, pool_, kCheckpointLogBytes).Open().ok()) {
      ++opened;
      EXPECT_EQ(Checkpoints(), 1) << "cut at " << cut;
    }
    disk_.PowerCut(random);
    disk_.CutPowerAt(0);
    StoreLife life(&disk_, pool_, kCheckpointLogBytes);
    ASSERT_TRUE(life.Open().ok()) << "cut at " << cut;
    ExpectLastWrite(life);
  }
  EXPECT_GT(opened, 0);
}

}  // namespace
}  // namespace storpool::chunkstore
