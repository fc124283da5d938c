// A store whose large writes go to cells (design 4.22): crashes, reuse, damage and a full disk.
#include <array>
#include <map>

#include "lib/chunkstore/testing/index_damage.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

using Op = env::DeviceIo::Op;

bool IsCellWrite(const env::DeviceIo& io) {
  BatchHeader header;
  return io.op == Op::kWrite && LooksLikeBatch({io.slices[0].data, io.slices[0].size_bytes},
                                               &header, BatchHeader::kCellMagic);
}

// Blocks are numbered through the chunks of one layer.
class CellTest : public testing::Test {
 protected:
  static constexpr ChainId kChain = ChainId::FromRaw(0x10007);
  static constexpr uint32_t kMib = kRequestBlocksMax;

  explicit CellTest(env::DeviceInfo info = {.size_bytes = 72u << 20, .can_discard = true})
      : disk_(info) {
    EXPECT_TRUE(StoreLife(&disk_, pool_).Format({.disk = DiskId(5), .store = StoreId(99)}).ok());
    Open();
  }
  static ChunkKey ChunkOf(uint32_t block) {
    return {LineageId(11), ChunkIndex(block / kBlocksPerChunk)};
  }
  ChunkStore& store() { return life_->store(); }
  // As after SIGKILL.
  void Open(Repair repair = Repair::kNone) {
    life_ = nullptr;
    life_ = std::make_unique<StoreLife>(&disk_, pool_);
    life_->set_repair(repair);
    life_->CheckPlaces();
    const absl::Status status = life_->Open(kTinyLimits);
    EXPECT_TRUE(status.ok()) << status;
    SP_CHECK(status.ok());
  }
  void Close() {
    EXPECT_TRUE(life_->Close().ok());
    life_ = nullptr;
  }
  void AllowCells() {
    store().AllowCells();
    life_->Idle();
  }
  uint64_t Append(BlockRange blocks, EntryKind kind = EntryKind::kData, ChainId chain = kChain) {
    version_ = Version(epoch_, version_.sequence() + 1);
    return store().AppendEntry(chain,
                               MakeEntry(pool_, kind, ChunkOf(blocks.first), LayerId(1),
                                         {blocks.first % kBlocksPerChunk, blocks.count}, version_));
  }
  void Expect(BlockRange blocks, Version version) {
    for (uint32_t block = blocks.first; block < blocks.end(); ++block) expected_[block] = version;
  }
  void Write(BlockRange blocks, EntryKind kind = EntryKind::kData) {
    const uint64_t position = Append(blocks, kind);
    life_->Run();
    ASSERT_GE(life_->durable(), position) << "the log stalls";
    store().SetCommitted(kChain, version_);
    Expect(blocks, kind == EntryKind::kData ? version_ : Version());
  }
  // Among the first `mibs`; one in `small` is no whole range.
  void WriteRandomly(int writes, uint32_t mibs, uint32_t small = 4) {
    for (int i = 0; i < writes && !HasFailure(); ++i) {
      const auto first = static_cast<uint32_t>(random_.Below(mibs) * kMib);
      const auto skip = static_cast<uint32_t>(random_.Below(kMib));
      const auto part =
          static_cast<uint32_t>(1 + random_.Below(random_.OneIn(1, 2) ? kMib - skip : 1));
      Write(random_.OneIn(1, small) ? BlockRange{first + skip, part} : BlockRange{first, kMib});
    }
  }
  void ExpectRight(BlockRange blocks) {
    const TestRead read(*life_, ChunkOf(blocks.first), {{LayerId(1)}},
                        {blocks.first % kBlocksPerChunk, blocks.count}, /*pending=*/true);
    for (uint32_t i = 0; i < blocks.count; ++i) {
      const Version version = expected_[blocks.first + i];
      ASSERT_EQ(read[i].state == BlockResult::State::kData, version != Version())
          << blocks.first + i;
      ASSERT_TRUE(version == Version() || read.Matches(i, version)) << blocks.first + i;
    }
  }
  void ExpectAllRight() {
    for (uint32_t first = 0; first <= expected_.rbegin()->first && !HasFailure(); first += kMib) {
      ExpectRight({first, kMib});
    }
  }
  // The offsets of their descriptors, used or not.
  std::vector<uint64_t> FindCells() {
    const Superblock super = damager_.Super();
    std::vector<uint64_t> cells;
    for (uint32_t segment = 0; segment < super.segments; ++segment) {
      for (uint32_t cell = 0; cell < CellsIn(super.segment_bytes); ++cell) {
        const uint64_t at = SegmentOffset(super, segment) + OffsetOfCell(cell);
        uint8_t bytes[sizeof(BatchHeader)];
        disk_.Read(at, bytes);
        BatchHeader header;
        if (LooksLikeBatch(bytes, &header, BatchHeader::kCellMagic)) cells.push_back(at);
      }
    }
    return cells;
  }
  // The blocks with flaws, and whether they can be read.
  std::map<uint32_t, bool> Scrub(const std::function<void()>& between = [] {}) {
    struct : InspectOp {
      void OnDone(const absl::Status& status) override { EXPECT_TRUE(status.ok()) << status; }
    } op;
    op.is_short = true;
    std::map<uint32_t, bool> flaws;
    for (; !op.at_end && !HasFailure(); between()) {
      store().Inspect(&op);
      life_->Run();
      for (const InspectOp::Flaw& flaw : op.flaws) flaws[flaw.block] = flaw.is_readable;
    }
    return flaws;
  }

  BufferPool pool_;
  env::MemoryDisk disk_;
  IndexDamager damager_{disk_};
  std::unique_ptr<StoreLife> life_;
  Random random_{1 + static_cast<uint64_t>(GTEST_FLAG_GET(random_seed))};
  Epoch epoch_{1};
  Version version_;
  std::map<uint32_t, Version> expected_;  // none: no data
};

TEST_F(CellTest, ADiskHasNoCellBeforeBothSuperblocksHaveTheFlag) {
  store().UpgradeFormat();
  life_->Idle();
  Write({0, kMib});
  EXPECT_EQ(damager_.Super().extension.features, SuperblockExtension::kCommonFeatures);
  store().AllowCells();
  Write({kMib, kMib});
  EXPECT_TRUE(FindCells().empty());
  EXPECT_EQ(damager_.Super().extension.features, SuperblockExtension::kCommonFeatures | 64);
  Open();
  const uint64_t writes = life_->device().counters().writes;
  Append({2 * kMib, kMib});
  life_->Run();
  EXPECT_EQ(life_->device().counters().writes - writes, 2u);
  EXPECT_EQ(FindCells().size(), 2u);
}

TEST_F(CellTest, AWriteOfAnyShapeIsReadInEachOfItsStates) {
  AllowCells();
  for (const auto& [blocks, ranges] : std::map<BlockRange, size_t>{{{0, 256}, 2},
                                                                   {{128, 128}, 1},
                                                                   {{1, 256}, 1},
                                                                   {{100, 156}, 1},
                                                                   {{0, 129}, 1},
                                                                   {{1, 254}, 0}}) {
    SCOPED_TRACE(testing::Message() << blocks.first << "+" << blocks.count);
    size_t cell_bytes = 0;
    life_->device().LoseWrites([&](const env::DeviceIo& io) {
      for (const env::IoSlice& slice : io.slices)
        cell_bytes += IsCellWrite(io) ? slice.size_bytes : 0;
      return false;
    });
    Append({1000, 3});  // in the same batch, where it fits
    Expect({1000, 3}, version_);
    Append(blocks);
    Expect(blocks, version_);
    ExpectRight(blocks);  // not sealed
    Append({1000, 3});
    Expect({1000, 3}, version_);
    Append(blocks);
    Expect(blocks, version_);
    life_->reactor().RunTurn();
    ExpectRight(blocks);  // being written
    life_->device().LoseWrites(nullptr);
    EXPECT_EQ(cell_bytes, 2 * ranges * kCellBytes);
    ExpectAllRight();
    Open();  // from the log
    ExpectAllRight();
    Close();
    Open();  // from a checkpoint
    ExpectAllRight();
    size_t pending = 0;
    store().PendingAbove(kChain, Version(),
                         [&](auto entries) { pending = entries.value().size(); });
    life_->Run();
    EXPECT_EQ(pending, 4u);
    store().SetCommitted(kChain, version_);
    ExpectAllRight();
    EXPECT_FALSE(ScanChunk(*life_, ChunkOf(0)).empty());
  }
}

TEST_F(CellTest, AWriteCountsOnlyWithItsRecordAndAllOfItsCells) {
  AllowCells();
  Write({0, kMib});
  life_->Idle();
  const env::MemoryDisk start = disk_;
  const std::vector<uint64_t> before = FindCells();
  for (const std::string_view lost : {"record", "cells", "descriptor", "block"}) {
    SCOPED_TRACE(lost);
    life_ = nullptr;
    disk_ = start;
    Open();
    life_->device().LoseWrites(
        [&](const env::DeviceIo& io) { return lost == (IsCellWrite(io) ? "cells" : "record"); });
    Append({0, kMib});
    life_->Run();
    life_ = nullptr;
    if (lost == "descriptor") disk_.FlipBit(FindCells().back() + 200, 0);
    if (lost == "block") disk_.FlipBit(FindCells().back() + kCellBytes - 1, 0);
    EXPECT_EQ(FindCells().size(), before.size() + (lost == "cells" ? 0 : 2));
    Open();
    EXPECT_FALSE(store().damaged());
    ExpectAllRight();
  }
}

TEST_F(CellTest, AWriteIsNotDurableBeforeItsCellsNorBeforeItsRecord) {
  AllowCells();
  for (const bool are_cells_late : {true, false}) {
    disk_.set_latency([&](const env::DeviceIo& io) {
      return Duration::Millis(IsCellWrite(io) == are_cells_late ? 10 : 1);
    });
    const uint64_t position = Append({0, kMib});
    life_->reactor().AdvanceBy(Duration::Millis(5));
    EXPECT_LT(life_->durable(), position);
    life_->Idle();
    EXPECT_EQ(life_->durable(), position);
    disk_.set_latency(nullptr);
  }
}

TEST_F(CellTest, APendingEntryKeepsItsCellsWhileOthersAreUsedAgain) {
  AllowCells();
  const ChainId other = ChainId::FromRaw(0x10008);
  Write({0, kMib});
  Append({kBlocksPerChunk, kMib}, EntryKind::kData, other);
  Expect({kBlocksPerChunk, kMib}, version_);
  for (int life = 0; life < 2; ++life) {
    WriteRandomly(60, 8, 1000);
    life_->Idle();
    Open();
  }
  ExpectAllRight();
  EXPECT_LT(FindCells().size(), 100u);
}

TEST_F(CellTest, ASlowReadKeepsItsCells) {
  AllowCells();
  for (uint32_t mib = 0; mib < 2; ++mib) Write({mib * kMib, kMib});
  struct : ReadOp {
    void OnDone(const absl::Status& status) override { is_done = status.ok(); }
    bool is_done = false;
  } read;
  std::vector<BlockResult> results(kMib);
  const Buffer memory = pool_.Allocate(kRequestBytesMax);
  read.chunk = ChunkOf(0);
  read.line = ViewOf(read.chunk, {{LayerId(1)}});
  read.layer = LayerId(1);
  read.blocks = {0, kMib};
  read.results = results;
  read.target = memory.data();
  disk_.set_latency([&](const env::DeviceIo& io) {
    const bool is_ours = io.op == Op::kRead && io.slices[0].data == memory.data();
    return is_ours ? Duration::Millis(100) : Duration();
  });
  store().Read(&read);
  life_->Run();
  for (int i = 0; i < 30; ++i) Write({0, kMib});
  ASSERT_FALSE(read.is_done);
  life_->Idle();
  ASSERT_TRUE(read.is_done);
  for (const BlockResult& result : results) ASSERT_EQ(result.state, BlockResult::State::kData);
  disk_.set_latency(nullptr);
}

TEST_F(CellTest, ACellIsNotWrittenWhileItIsDiscarded) {
  AllowCells();
  for (uint32_t mib = 0; mib < 16; ++mib) Write({mib * kMib, kMib});
  for (uint32_t mib = 0; mib < 16; ++mib) Write({mib * kMib, kCellBlocks}, EntryKind::kHole);
  int discards = 0;
  disk_.set_latency([&](const env::DeviceIo& io) {
    if (io.op != Op::kDiscard || io.discard_bytes != kCellBytes) return Duration();
    ++discards;
    return Duration::Seconds(2);
  });
  for (int i = 0; i < 200 && discards == 0; ++i) {
    Write({16 * kMib, kCellBlocks});  // Heavy load would skip the discard.
    life_->reactor().AdvanceBy(Duration::Seconds(1));
  }
  ASSERT_EQ(discards, 1);
  Write({0, kMib});
  life_->reactor().AdvanceBy(Duration::Seconds(2));
  ExpectAllRight();
  disk_.set_latency(nullptr);
}

TEST_F(CellTest, AFullDiskTakesOverwritesAndTrimsOfAllSizes) {
  const uint64_t usable_bytes = store().usage().usable_bytes;
  AllowCells();
  ASSERT_EQ(store().usage().usable_bytes, usable_bytes);
  const auto mibs = static_cast<uint32_t>(usable_bytes >> 20);
  for (uint32_t mib = 0; mib < mibs; ++mib) Write({mib * kMib, kMib});
  EXPECT_GT(FindCells().size(), mibs);
  for (const uint32_t small : {1, 1000, 2}) {
    WriteRandomly(80, mibs, small);
    life_->Idle();
    Open();
  }
  for (uint32_t mib = 0; mib < mibs; mib += 2) Write({mib * kMib + 3, 200}, EntryKind::kHole);
  WriteRandomly(40, mibs);
  EXPECT_GT(store().usage().cleaned_bytes, 0u);
  EXPECT_EQ(store().usage().damage_found, 0u);
  ExpectAllRight();
}

// Cells alone could not hold what may then be stored.
TEST_F(CellTest, ADiskCanBeFilledWithRangesThatLackAnEighth) {
  AllowCells();
  uint32_t ranges = 0;
  for (; store().usage().free_bytes >= kCellBytes && !HasFailure(); ++ranges) {
    Write({ranges * kCellBlocks, kCellBlocks});
    Write({ranges * kCellBlocks + 50, kCellBlocks - kCellBlocksMin}, EntryKind::kHole);
    life_->Idle();
  }
  EXPECT_GT(uint64_t{ranges} * kCellBlocks * kBlockBytes, store().usage().usable_bytes / 10 * 11);
  for (int i = 0; i < 100 && !HasFailure(); ++i) {
    const auto first = static_cast<uint32_t>(random_.Below(ranges)) * kCellBlocks;
    Write({first, kCellBlocks});
    Write({first + 50, kCellBlocks - kCellBlocksMin}, EntryKind::kHole);
  }
  ExpectAllRight();
}

TEST_F(CellTest, AScrubFindsNothingWhileCellsAreUsedAgain) {
  AllowCells();
  WriteRandomly(40, 6);
  int steps = 0;
  EXPECT_TRUE(Scrub([&] { WriteRandomly(++steps < 12 ? 12 : 0, 6); }).empty());
  EXPECT_EQ(store().usage().damage_met, 0u);
}

TEST_F(CellTest, AScrubFindsDamageToABlockAndToADescriptorAndNoMore) {
  AllowCells();
  for (uint32_t mib = 0; mib < 2; ++mib) Write({mib * kMib, kMib});
  life_->Idle();
  const std::vector<uint64_t> cells = FindCells();
  disk_.FlipBit(cells[1] + kCellDescriptorBytes + uint64_t{5} * kBlockBytes, 0);
  disk_.FlipBit(cells[2] + 200, 0);
  std::map<uint32_t, bool> flaws = {{kCellBlocks + 5, false}};
  for (uint32_t i = 0; i < kCellBlocks; ++i) flaws[2 * kCellBlocks + i] = true;
  EXPECT_EQ(Scrub(), flaws);
}

TEST_F(CellTest, AScrubDoesNotBlameWhatIsWrittenOverADamagedCell) {
  AllowCells();
  Write({0, kMib});
  Close();
  const uint64_t damaged = FindCells().front();
  disk_.FlipBit(damaged + 200, 0);
  const env::MemoryDisk start = disk_;
  const auto header = [&] {
    std::array<uint8_t, sizeof(BatchHeader)> bytes = {};
    disk_.Read(damaged, bytes);
    return bytes;
  };
  const auto first_use = header();
  for (int step = 1, steps = 1; step <= steps && !HasFailure(); ++step) {
    life_ = nullptr;
    disk_ = start;
    Open();
    steps = 0;
    const std::map<uint32_t, bool> flaws = Scrub([&] {
      if (++steps != step) return;
      Write({0, kCellBlocks});
      for (int i = 0; i < 200 && header() == first_use; ++i) Write({kMib, kCellBlocks});
      EXPECT_NE(header(), first_use);
      life_->Idle();
    });
    EXPECT_EQ(flaws.lower_bound(kCellBlocks), flaws.end()) << "after step " << step;
  }
}

TEST_F(CellTest, ALostIndexIsRebuiltFromCellsThatWereUsedSeveralTimes) {
  AllowCells();
  WriteRandomly(120, 30);
  Close();
  damager_.EraseTables();
  Open(Repair::kIndex);
  EXPECT_FALSE(store().repairs().lost_pages.empty());
  EXPECT_TRUE(store().Uncertain(1).empty());
  ExpectAllRight();
  WriteRandomly(60, 30);
  ExpectAllRight();
}

TEST_F(CellTest, ALostIndexIsRebuiltFromCellsWhoseLogRecordsAreGone) {
  AllowCells();
  for (uint32_t mib = 0; mib < 8; ++mib) Write({mib * kMib, kMib});
  Append({0, kMib});  // never committed
  epoch_ = Epoch(2);
  store().AppendVoid(kChain, expected_[7 * kMib], epoch_);
  for (int i = 0; i < 200; ++i) Write({8 * kMib + 1, kMib - 2});  // They fill the log.
  Close();
  const env::MemoryDisk start = disk_;
  for (const Repair repair : {Repair::kIndex, Repair::kSalvage}) {
    life_ = nullptr;
    disk_ = start;
    damager_.EraseTables();
    Open(repair);
    EXPECT_TRUE(store().Uncertain(1).empty());
    ExpectAllRight();
  }
}

TEST_F(CellTest, TheLastSmallWritesOfAnEpochAreFoundWithoutTheirCommit) {
  AllowCells();
  Append({5, 1});
  Expect({5, 1}, version_);
  Close();
  Open();
  store().SetCommitted(kChain, version_);  // Its record lies in a segment without live data.
  epoch_ = Epoch(2);
  for (int i = 0; i < 200; ++i) Write({kMib + 1, kMib - 2});
  Close();
  damager_.EraseTables();
  Open(Repair::kIndex);
  EXPECT_TRUE(store().Uncertain(1).empty());
  ExpectAllRight();
}

TEST_F(CellTest, ASalvageDoesWithoutTheNewestCheckpoint) {
  AllowCells();
  WriteRandomly(120, 30);
  Close();
  damager_.EraseCheckpoint(0);
  damager_.EraseCheckpoint(1);
  Open(Repair::kSalvage);
  EXPECT_TRUE(store().repairs().replaced_checkpoint);
  EXPECT_FALSE(store().damaged());
  ExpectAllRight();
  WriteRandomly(60, 30);
  ExpectAllRight();
}

class CellRotationalTest : public CellTest {
 protected:
  CellRotationalTest() : CellTest({.size_bytes = 72u << 20, .rotational = true}) {}
};

TEST_F(CellRotationalTest, OnlyADiskThatDoesNotSeekGetsCells) {
  AllowCells();
  Write({0, kMib});
  EXPECT_TRUE(FindCells().empty());
  life_ = nullptr;
  life_ = std::make_unique<StoreLife>(&disk_, pool_);
  life_->fragments().seek_min = Duration::Millis(1);
  int slow_writes = 6;  // as beside other load
  disk_.set_latency([&](const env::DeviceIo& io) {
    return io.op == Op::kWrite && slow_writes-- > 0 ? Duration::Millis(10) : Duration();
  });
  life_->Open().IgnoreError();  // It ends only when time passes.
  life_->Idle();
  disk_.set_latency(nullptr);
  ASSERT_TRUE(life_->open());
  Write({0, kMib});
  EXPECT_EQ(FindCells().size(), 2u);
}

}  // namespace
}  // namespace storpool::chunkstore
