// What becomes of blocks that rot or cannot be read, and of a disk that fails (design 4.3, 4.12).
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

const ChainId kChain(TableId(1), 4);
const ChunkKey kKey{LineageId(2), ChunkIndex(0)};
const LayerId kLayer(1);
constexpr uint32_t kEntryBlocks = 16;

Version V(uint32_t sequence) { return Version(Epoch(1), sequence); }

class MediaErrorTest : public testing::Test {
 protected:
  MediaErrorTest() : disk_(uint64_t{64} << 20) {
    StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(5), .store = StoreId(9)}).ok());
    life_ = std::make_unique<StoreLife>(&disk_, pool_);
    EXPECT_TRUE(life_->Open().ok());
  }
  ChunkStore& store() { return life_->store(); }
  void Write(uint32_t block, uint32_t count) {
    ASSERT_TRUE(store().Reserve(uint64_t{count} * kBlockBytes));
    store().AppendEntry(
        kChain, MakeEntry(pool_, EntryKind::kData, kKey, kLayer, {block, count}, V(++sequence_)));
    life_->Run();
    store().SetCommitted(kChain, V(sequence_));
  }
  TestRead Read(uint32_t block, uint32_t count) {
    return TestRead(*life_, kKey, {{kLayer}}, {block, count});
  }
  // Where the device has these bytes.
  uint64_t Find(const std::vector<uint8_t>& bytes) {
    std::vector<uint8_t> there(bytes.size());
    for (uint64_t at = 64 << 10; at + bytes.size() <= disk_.info().size_bytes; at += 512) {
      disk_.Read(at, there);
      if (there == bytes) return at;
    }
    ADD_FAILURE() << "these bytes are nowhere";
    return 0;
  }
  uint64_t FindBlock(uint32_t block, Version version) {
    std::vector<uint8_t> bytes(kBlockBytes);
    FillBlock(bytes.data(), kKey, block, version);
    return Find(bytes);
  }
  // Writes to all but the first entry until the cleaner has been everywhere several times.
  void Churn(uint32_t entries) {
    for (uint32_t i = 0; i < 3 * entries; ++i) {
      Write((1 + static_cast<uint32_t>(random_.Below(entries - 1))) * kEntryBlocks, kEntryBlocks);
    }
  }
  // Most of what there is room for.
  uint32_t Fill() {
    const uint64_t usable = store().usage().usable_bytes;
    const auto entries = static_cast<uint32_t>(usable / 100 * 85 / kBlockBytes / kEntryBlocks);
    EXPECT_LE(entries * kEntryBlocks, kBlocksPerChunk);
    for (uint32_t i = 0; i < entries; ++i) Write(i * kEntryBlocks, kEntryBlocks);
    return entries;
  }

  BufferPool pool_;
  env::MemoryDisk disk_;
  std::unique_ptr<StoreLife> life_;
  uint32_t sequence_ = 0;
  Random random_{1};
};

TEST_F(MediaErrorTest, TheCleanerLeavesARottenBlockAndGoesOn) {
  const uint32_t entries = Fill();
  disk_.FlipBit(FindBlock(3, V(1)) + 100, 2);
  Churn(entries);
  EXPECT_EQ(store().usage().unreadable_bytes, kBlockBytes);
  EXPECT_TRUE(life_->failure().ok());
  {
    const TestRead read = Read(0, kEntryBlocks);
    for (uint32_t i = 0; i < kEntryBlocks; ++i) {
      if (i == 3) continue;
      EXPECT_TRUE(read.Matches(i, V(1))) << i;
    }
    EXPECT_EQ(read[3].state, BlockResult::State::kDamaged);
  }
  // Healed: it counts no more, and its segment can be freed.
  store().AppendEntry(
      kChain, MakeEntry(pool_, EntryKind::kData, kKey, kLayer, {3, 1}, V(1), Arrival::kCommitted));
  life_->Run();
  EXPECT_TRUE(Read(3, 1).Matches(0, V(1)));
  EXPECT_EQ(store().usage().unreadable_bytes, 0u);
  Churn(entries);
  EXPECT_TRUE(Read(3, 1).Matches(0, V(1)));
}

// Were each left where it is, no segment could be freed, and none would be left for their repairs.
TEST_F(MediaErrorTest, ABadBlockInEverySegmentStopsNoWriteAndStaysAFlawUntilItIsHealed) {
  struct Flaws : InspectOp {
    void OnDone(const absl::Status& status) override { EXPECT_TRUE(status.ok()) << status; }
  } op;
  const uint32_t entries = Fill();
  for (uint32_t i = 0; i < entries; i += 16) {
    const uint64_t at = FindBlock(i * kEntryBlocks, V(i + 1));
    disk_.FlipBit(at, 0);
    if (i % 32 != 0) life_->device().MakeUnreadable(at, 512);
    op.flaws.push_back({kChain, kKey, kLayer, i * kEntryBlocks, V(i + 1), at / kLocationUnitBytes});
  }
  const std::vector<InspectOp::Flaw> flaws = op.flaws;
  disk_.set_latency([&](const env::DeviceIo& io) {
    if (io.op == env::DeviceIo::Op::kWrite) life_->device().RemapSectors(io);
    return Duration();
  });
  for (uint32_t i = 0; i < 6 * entries && !HasFailure(); ++i) {
    Write(static_cast<uint32_t>(random_.Below(entries)) * kEntryBlocks + 2, kEntryBlocks - 2);
  }
  ASSERT_EQ(life_->durable(), sequence_) << "it stands still";
  EXPECT_GT(store().usage().damage_found, 4u);
  store().InspectAgain(&op);
  life_->Run();
  EXPECT_EQ(op.flaws.size(), flaws.size());
  for (const InspectOp::Flaw& flaw : flaws) {
    EXPECT_EQ(Read(flaw.block, 1)[0].state, BlockResult::State::kDamaged) << flaw.block;
    store().AppendHeal(kChain, MakeEntry(pool_, EntryKind::kData, kKey, kLayer, {flaw.block, 1},
                                         flaw.version, Arrival::kCommitted));
    life_->Run();
    EXPECT_TRUE(Read(flaw.block, 1).Matches(0, flaw.version)) << flaw.block;
  }
  store().InspectAgain(&op);
  life_->Run();
  EXPECT_TRUE(op.flaws.empty());
  EXPECT_TRUE(Read(16 * kEntryBlocks + 1, 1).Matches(0, V(17))) << "beside a bad sector";
  disk_.set_latency(nullptr);
}

// After a restart there are no live maps, and the heal has the version and checksum of the copy.
TEST_F(MediaErrorTest, ADamagedBlockThatIsHealedWhileItMovesStaysHealed) {
  const uint32_t entries = Fill();
  std::map<uint64_t, uint32_t> damaged;  // entries, by offset
  for (uint32_t i = 0; i < entries; i += 16) damaged[FindBlock(i * kEntryBlocks, V(i + 1))] = i;
  ASSERT_TRUE(life_->Close().ok());
  for (const auto& [at, i] : damaged) disk_.FlipBit(at, 0);
  life_ = std::make_unique<StoreLife>(&disk_, pool_);
  ASSERT_TRUE(life_->Open().ok());
  std::vector<uint32_t> healed;
  disk_.set_latency([&](const env::DeviceIo& io) {
    if (io.op != env::DeviceIo::Op::kRead || io.slices[0].size_bytes != kBlockBytes)
      return Duration();
    const auto found = damaged.extract(io.offset_bytes);
    if (found.empty()) return Duration();
    const uint32_t i = healed.emplace_back(found.mapped());
    life_->reactor().Post([this, i] {
      store().AppendHeal(kChain, MakeEntry(pool_, EntryKind::kData, kKey, kLayer,
                                           {i * kEntryBlocks, 1}, V(i + 1), Arrival::kCommitted));
    });
    return Duration();
  });
  for (uint32_t i = 0; i < 2 * entries && !HasFailure(); ++i) {
    Write(static_cast<uint32_t>(random_.Below(entries)) * kEntryBlocks + 1, kEntryBlocks - 1);
  }
  disk_.set_latency(nullptr);
  EXPECT_GT(healed.size(), 4u);
  for (const uint32_t i : healed) EXPECT_TRUE(Read(i * kEntryBlocks, 1).Matches(0, V(i + 1))) << i;
}

TEST_F(MediaErrorTest, ASegmentWithARottenDescriptorIsSetAsideAndStillRead) {
  const uint32_t entries = Fill();
  disk_.FlipBit(FindBlock(0, V(1)) - 512 + 90, 1);
  for (uint32_t i = 1; i < entries; ++i) Write(i * kEntryBlocks, kEntryBlocks);
  Churn(entries);
  EXPECT_EQ(store().usage().unreadable_bytes, kEntryBlocks * kBlockBytes);
  std::vector<uint8_t> block(kSuperblockBytes);
  disk_.Read(0, block);
  Superblock superblock;
  ASSERT_TRUE(DecodeSuperblock(block, &superblock).ok());
  const uint64_t segment = (FindBlock(0, V(1)) - kAreaBytes) / superblock.segment_bytes;
  uint64_t reads = 0;
  disk_.set_latency([&](const env::DeviceIo& io) {
    const uint64_t at = (io.offset_bytes - kAreaBytes) / superblock.segment_bytes;
    reads += io.op == env::DeviceIo::Op::kRead && at == segment;
    return Duration();
  });
  Churn(entries / 2);
  EXPECT_EQ(reads, 0u) << "it is tried for ever";
  EXPECT_TRUE(Read(0, kEntryBlocks).Matches(5, V(1)));
}

TEST_F(MediaErrorTest, ADiskWhoseRottenDescriptorsLeaveNoFreeSegmentFails) {
  const uint32_t entries = Fill();
  for (uint32_t i = 0; i < entries; i += 16) {
    disk_.FlipBit(FindBlock(i * kEntryBlocks, V(i + 1)) - 512 + 90, 1);
  }
  for (uint32_t i = 0; i < 6 * entries && life_->durable() == sequence_; ++i) {
    Write(static_cast<uint32_t>(random_.Below(entries)) * kEntryBlocks + 2, kEntryBlocks - 2);
  }
  ASSERT_LT(life_->durable(), sequence_);
  EXPECT_TRUE(life_->failure().ok());
  life_->reactor().AdvanceBy(Duration::Seconds(6));
  life_->Run();
  EXPECT_TRUE(absl::IsDataLoss(life_->failure())) << life_->failure();
}

TEST_F(MediaErrorTest, AScanNamesTheDamagedBlockAndGivesTheOthers) {
  struct TestScan : ScanOp {
    void OnDone(const absl::Status& s) override { status = s; }
    absl::Status status = absl::UnavailableError("did not end");
  };
  Write(0, 8);
  disk_.FlipBit(FindBlock(5, V(1)) + 9, 1);
  TestScan scan;
  scan.chunk = kKey;
  store().Scan(&scan);
  life_->Run();
  ASSERT_TRUE(scan.status.ok()) << scan.status;
  EXPECT_TRUE(scan.at_end);
  ASSERT_EQ(scan.damaged.size(), 1u);
  EXPECT_EQ(scan.damaged[0].block, 5u);
  EXPECT_EQ(scan.damaged[0].layer, kLayer);
  EXPECT_EQ(scan.damaged[0].version, V(1));
  ASSERT_EQ(scan.entries.size(), 2u);
  EXPECT_EQ(scan.entries[0].place.blocks, (BlockRange{0, 5}));
  EXPECT_EQ(scan.entries[1].place.blocks, (BlockRange{6, 2}));
  for (const Entry& e : scan.entries) {
    ASSERT_EQ(e.payload.size(), size_t{e.place.blocks.count} * kBlockBytes);
    for (uint32_t i = 0; i < e.place.blocks.count; ++i) {
      EXPECT_EQ(Crc32c(e.payload.data() + size_t{i} * kBlockBytes, kBlockBytes), e.checksums[i]);
    }
  }
}

TEST_F(MediaErrorTest, AnUnreadableSectorIsADamagedBlockADiskThatIsGoneFails) {
  Write(0, 2);
  disk_.FailOperations(disk_.operations() + 1, 1, absl::DataLossError("EIO"));
  EXPECT_EQ(Read(0, 1)[0].state, BlockResult::State::kDamaged);
  EXPECT_TRUE(life_->failure().ok());
  EXPECT_TRUE(Read(0, 1).Matches(0, V(1)));
  disk_.FailOperations(disk_.operations() + 1, 1, absl::UnavailableError("ENODEV"));
  EXPECT_FALSE(Read(0, 1).status().ok());
  EXPECT_FALSE(life_->failure().ok());
}

// 4.3: after a write has failed nothing is believed any more, whatever the device says later.
TEST_F(MediaErrorTest, AnUnreadableSectorSparesTheOtherBlocksOfAJoinedRead) {
  Write(0, kEntryBlocks);
  for (const uint32_t block : {3, 9}) Write(block, 1);
  const uint64_t reads = life_->device().counters().reads;
  EXPECT_TRUE(Read(0, kEntryBlocks).Matches(9, V(3)));
  EXPECT_EQ(life_->device().counters().reads, reads + 1);
  life_->device().MakeUnreadable(FindBlock(3, V(1)), 512);  // in a gap
  life_->device().MakeUnreadable(FindBlock(9, V(3)), 512);
  const TestRead read = Read(0, kEntryBlocks);
  for (uint32_t i = 0; i < kEntryBlocks; ++i) {
    EXPECT_EQ(read[i].state == BlockResult::State::kDamaged, i == 9) << i;
    EXPECT_TRUE(i == 9 || read.Matches(i, V(i == 3 ? 2 : 1))) << i;
  }
}

TEST_F(MediaErrorTest, AnUnreadableSectorHidesNothingElseInAVictimsWindow) {
  const uint32_t entries = Fill();
  Write(3, 1);
  life_->device().MakeUnreadable(FindBlock(3, V(1)), 512);
  const uint64_t kept_at = FindBlock(0, V(1));
  for (uint32_t i = 1; i < entries; ++i) Write(i * kEntryBlocks, kEntryBlocks);
  bool is_moved = false;
  disk_.set_latency([&](const env::DeviceIo& io) {
    is_moved = io.op == env::DeviceIo::Op::kRead ? io.offset_bytes != kept_at : is_moved;
    return Duration();
  });
  for (uint32_t i = 0; i < 20 * entries && !(Read(0, 1).Matches(0, V(1)) && is_moved); ++i) {
    Write((1 + static_cast<uint32_t>(random_.Below(entries - 1))) * kEntryBlocks, kEntryBlocks);
  }
  disk_.set_latency(nullptr);
  EXPECT_TRUE(is_moved);
  EXPECT_EQ(store().usage().unreadable_bytes, 0u);
}

TEST_F(MediaErrorTest, AfterAFailedWriteNothingIsDurable) {
  Write(0, 1);
  const uint64_t durable = life_->durable();
  disk_.set_latency([](const env::DeviceIo&) { return Duration::Seconds(1); });
  disk_.FailOperations(disk_.operations() + 1, 1, absl::DataLossError("EIO"));
  for (uint32_t i = 1; i <= 3; ++i) {
    ASSERT_TRUE(store().Reserve(kBlockBytes));
    store().AppendEntry(kChain,
                        MakeEntry(pool_, EntryKind::kData, kKey, kLayer, {i, 1}, V(100 + i)));
    life_->reactor().RunTurn();
  }
  const uint64_t writes = life_->device().counters().writes;
  life_->reactor().AdvanceBy(Duration::Seconds(10));
  EXPECT_FALSE(life_->failure().ok());
  EXPECT_EQ(life_->durable(), durable);
  EXPECT_EQ(life_->device().counters().writes, writes) << "a failed disk is written to";
}

TEST_F(MediaErrorTest, AFailedFlushAtOpenIsAnErrorOfOpen) {
  Write(0, 1);
  life_ = nullptr;
  env::MemoryDisk probe = disk_;
  uint64_t flush_at = 0;
  {
    StoreLife life(&probe, pool_);
    probe.set_latency([&](const env::DeviceIo& io) {
      if (io.op == env::DeviceIo::Op::kFlush) flush_at = probe.operations();
      return Duration();
    });
    ASSERT_TRUE(life.Open().ok());
  }
  ASSERT_GT(flush_at, 0u);
  disk_.FailOperations(flush_at, 1, absl::DataLossError("EIO"));
  StoreLife life(&disk_, pool_);
  EXPECT_TRUE(absl::IsDataLoss(life.Open()));
}

}  // namespace
}  // namespace storpool::chunkstore
