// A store whose device is not what it was made on: larger, or with other sectors (design 4.1).
#include "lib/chunkstore/testing/store_model.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kDiskBytes = uint64_t{52} << 20;

class DriveChangeTest : public testing::Test {
 protected:
  DriveChangeTest() : disk_(kDiskBytes) {
    StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
    EXPECT_TRUE(life.Open().ok());
    Work(life, model_);
    usable_bytes_ = life.store().usage().usable_bytes;
    durable_ = life.durable();
  }
  static void Work(StoreLife& life, StoreModel& model) {
    for (int i = 0; i < 60; ++i, life.Run()) model.Step(life);
  }
  env::MemoryDisk CopiedTo(const env::DeviceInfo& info) const {
    env::MemoryDisk copy(info);
    const std::vector<uint8_t> zeroes(kBlockBytes);
    std::vector<uint8_t> block(kBlockBytes);
    for (uint64_t at = 0; at < kDiskBytes; at += kBlockBytes) {
      disk_.Read(at, block);
      if (block != zeroes) copy.Write(at, block);
    }
    return copy;
  }

  BufferPool pool_;
  env::MemoryDisk disk_;
  StoreModel model_{1};
  uint64_t usable_bytes_ = 0;
  uint64_t durable_ = 0;
};

TEST_F(DriveChangeTest, AnEnlargedOneGivesItsRoomThroughAPowerCutAtEachOperation) {
  const env::MemoryDisk larger = CopiedTo({.size_bytes = 2 * kDiskBytes});
  for (uint64_t cut = 1, was_cut = 1; was_cut != 0 && !HasFailure(); ++cut) {
    env::MemoryDisk disk = larger;
    disk.CutPowerAt(cut);
    (void)StoreLife(&disk, pool_).Open();
    was_cut = disk.power_lost();
    Random random(cut);
    disk.PowerCut(random);
    disk.CutPowerAt(0);
    StoreLife life(&disk, pool_);
    ASSERT_TRUE(life.Open().ok()) << "cut at " << cut;
    EXPECT_EQ(life.store().usage().size_bytes, 2 * kDiskBytes);
    StoreModel(model_).Adopted(life, durable_);
  }
}

TEST_F(DriveChangeTest, TheNewRoomCanBeFilled) {
  env::MemoryDisk disk = CopiedTo({.size_bytes = 2 * kDiskBytes});
  const auto key_of = [](uint32_t i) { return ChunkKey{LineageId(9), ChunkIndex(i)}; };
  uint32_t mib = 0;
  {
    StoreLife life(&disk, pool_);
    ASSERT_TRUE(life.Open().ok());
    for (; life.store().Reserve(kRequestBytesMax); ++mib, life.Run()) {
      life.store().AppendEntry(
          ChainId(), MakeEntry(pool_, EntryKind::kData, key_of(mib), LayerId(1),
                               {0, kRequestBlocksMax}, Version(Epoch(1), 1), Arrival::kCommitted));
    }
  }
  EXPECT_GT(uint64_t{mib} << 20, usable_bytes_ + kDiskBytes / 10 * 8);
  disk.FlipBit(100, 0);  // the other superblock is where it belongs now
  StoreLife life(&disk, pool_);
  ASSERT_TRUE(life.Open().ok());
  EXPECT_TRUE(
      TestRead(life, key_of(mib - 1), {{LayerId(1)}}, {0, 1}).Matches(0, Version(Epoch(1), 1)));
}

TEST_F(DriveChangeTest, OnLargerPhysicalSectorsNoWriteSharesOneWithAnother) {
  env::MemoryDisk disk = CopiedTo({.size_bytes = kDiskBytes, .sector_bytes = 4096});
  int writes = 0;
  disk.set_latency([&](const env::DeviceIo& io) {
    uint64_t end = io.offset_bytes;
    for (const env::IoSlice& slice : io.slices) end += slice.size_bytes;
    if (io.op == env::DeviceIo::Op::kWrite) {
      ++writes;
      EXPECT_EQ(io.offset_bytes % 4096 + end % 4096, 0u);
    }
    return Duration();
  });
  for (int i = 0; i < 3; ++i) {
    StoreLife life(&disk, pool_, 64 << 10);
    ASSERT_TRUE(life.Open(kTinyLimits).ok());
    model_.Adopted(life, durable_);
    Work(life, model_);
    durable_ = life.durable();
  }
  EXPECT_GT(writes, 100);
}

TEST_F(DriveChangeTest, LargerLogicalSectorsAreRefused) {
  env::MemoryDisk disk =
      CopiedTo({.size_bytes = kDiskBytes, .sector_bytes = 4096, .logical_sector_bytes = 4096});
  EXPECT_TRUE(absl::IsFailedPrecondition(StoreLife(&disk, pool_).Open()));
}

}  // namespace
}  // namespace storpool::chunkstore
