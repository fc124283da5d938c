// Defragmenting at rest beside damage, deleted layers and writes. aged_test.cc has its costs.
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

class RestDefragmenterTest : public testing::Test, public DefragmentOp {
 protected:
  static constexpr uint32_t kBlocks = 1024;  // eight ranges
  static constexpr uint64_t kBytes = uint64_t{kBlocks} * kBlockBytes;
  static constexpr ChunkKey kKey{LineageId(1), ChunkIndex(0)};

  RestDefragmenterTest() {
    EXPECT_TRUE(life_.Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
    EXPECT_TRUE(life_.Open().ok());
    copy_bytes_max = kBytes;
  }
  void OnDone() override { is_done_ = true; }
  StoreUsage usage() { return life_.store().usage(); }

  void Append(ChunkKey key, LayerId layer, BlockRange blocks) {
    life_.store().Overdraw(uint64_t{blocks.count} * kBlockBytes);
    life_.store().AppendEntry(ChainId(TableId(1), 0),
                              MakeEntry(pool_, EntryKind::kData, key, layer, blocks,
                                        Version(Epoch(1), ++sequence_), Arrival::kCommitted));
  }
  // So that no two blocks of one range lie close together. Neighbours go to the layers in turn.
  void Scatter(uint32_t layers = 1) {
    for (uint32_t i = 0; i < kBlocks; ++i) {
      const uint32_t block = i * 129 % kBlocks;
      Append(kKey, LayerId(1 + block % layers), {block, 1});
      life_.Run();
    }
    life_.Idle();
  }
  void Rest() {
    while (usage().has_defragmenting_work) {
      life_.store().Defragment(this);
      life_.Run();
      ASSERT_TRUE(std::exchange(is_done_, false));
    }
  }

  BufferPool pool_;
  env::MemoryDisk disk_{uint64_t{64} << 20};
  StoreLife life_{&disk_, pool_};
  uint32_t sequence_ = 0;
  bool is_done_ = false;
};

TEST_F(RestDefragmenterTest, ARangeWithADamagedBlockStaysAndAsksForAScrub) {
  uint64_t last_block_at = 0;
  disk_.set_latency([&](const env::DeviceIo& io) {
    if (io.op == env::DeviceIo::Op::kWrite && io.slices.size() == 2)
      last_block_at = io.offset_bytes + io.slices[0].size_bytes;
    return Duration();
  });
  Scatter();
  disk_.set_latency(nullptr);
  disk_.FlipBit(last_block_at + 100, 1);
  Rest();
  EXPECT_EQ(usage().defragmented_at_rest_bytes, kBytes / 8 * 7);
  EXPECT_EQ(usage().damage_found, 1u);
  EXPECT_EQ(usage().damage_met, 1u);
}

TEST_F(RestDefragmenterTest, RangesThatTwoLayersShareAreCopiedOnceOneIsDeleted) {
  const auto layer = [](uint32_t id) {
    return model::Layer{LayerId(id), kChunkBytes, kChunkBytes, false, LineVersion(1)};
  };
  model::Line line;
  line.lineage = kKey.lineage;
  line.version = LineVersion(1);
  line.layers = {layer(1), layer(2)};
  life_.store().AppendLine(line);
  Scatter(2);
  Rest();
  EXPECT_EQ(usage().defragmented_at_rest_bytes, 0u);

  line.version = LineVersion(2);
  line.layers = {layer(2)};
  line.removed = {{LayerId(1), LayerId(2), kChunkBytes, line.version}};
  life_.store().AppendLine(line);
  life_.Idle();
  Rest();
  EXPECT_EQ(usage().defragmented_at_rest_bytes, kBytes);
}

TEST_F(RestDefragmenterTest, AStepIsNotChargedForTheGarbageOfClients) {
  Scatter();
  const ChunkKey other{LineageId(2), ChunkIndex(0)};
  const auto filled = static_cast<uint32_t>(usage().free_bytes / kBlockBytes * 8 / 10 / 64 * 64);
  for (uint32_t block = 0; block < filled; block += 64) {
    Append(other, LayerId(1), {block, 64});
    life_.Run();
  }
  Random random(1);
  uint64_t copied = 0, charged = 0;
  const uint64_t cleaned_before = usage().cleaned_bytes;
  while (usage().has_defragmenting_work) {
    life_.store().Defragment(this);
    while (!std::exchange(is_done_, false)) {
      if (usage().stored_bytes < usage().usable_bytes)
        Append(other, LayerId(1), {static_cast<uint32_t>(random.Below(filled / 64)) * 64, 64});
      life_.reactor().RunTurn();
    }
    copied += copied_bytes;
    charged += written_bytes;
  }
  life_.Run();
  EXPECT_GT(usage().cleaned_bytes - cleaned_before, 3 * copied);
  EXPECT_GT(copied, 0u);  // Not all: garbage collection brings the other blocks close together.
  EXPECT_GE(charged, copied);
  EXPECT_LT(charged, 3 * copied);
}

TEST_F(RestDefragmenterTest, StepsThatOnlyLookKeepTheWorkLeftCurrent) {
  copy_bytes_max = 0;
  const auto left_bytes = [this] {
    while (usage().wants_survey) {
      life_.store().Defragment(this);
      life_.Run();
    }
    return usage().fragmented_bytes;
  };
  Scatter();
  EXPECT_EQ(left_bytes(), kBytes);
  Append(kKey, LayerId(1), {0, 256});
  life_.Run();
  EXPECT_EQ(left_bytes(), kBytes / 4 * 3);
  life_.store().AppendEntry(ChainId(TableId(1), 0),
                            MakeEntry(pool_, EntryKind::kHole, kKey, LayerId(1), {0, kBlocks},
                                      Version(Epoch(1), ++sequence_), Arrival::kCommitted));
  life_.Run();
  EXPECT_EQ(left_bytes(), 0u);
  EXPECT_EQ(usage().defragmented_at_rest_bytes, 0u);
}

}  // namespace
}  // namespace storpool::chunkstore
