// Damage to checkpoints and index tables stays local (design 4.17 to 4.20).
#include <map>

#include "lib/chunkstore/testing/index_damage.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

using State = BlockResult::State;

const ChainId kChain(TableId(1), 7);
const LineageId kLineage(11);
constexpr uint32_t kChunks = 4;
constexpr uint32_t kBlocks = 1280;  // of each chunk that are used

ChunkKey Key(uint32_t chunk) { return {kLineage, ChunkIndex(chunk)}; }

class RepairTest : public testing::Test {
 protected:
  RepairTest() {
    EXPECT_TRUE(StoreLife(&disk_, pool_).Format({.disk = DiskId(5), .store = StoreId(99)}).ok());
    Open();
    line_.lineage = kLineage;
    Snapshot();
  }
  absl::Status TryOpen(Repair repair = Repair::kNone) {
    life_ = nullptr;
    life_ = std::make_unique<StoreLife>(&disk_, pool_);
    life_->set_repair(repair);
    return life_->Open(kTinyLimits);
  }
  void Open(Repair repair = Repair::kNone) {
    const absl::Status status = TryOpen(repair);
    EXPECT_TRUE(status.ok()) << status;
    SP_CHECK(status.ok());
  }
  void Close() {
    EXPECT_TRUE(life_->Close().ok());
    life_ = nullptr;
  }
  ChunkStore& store() { return life_->store(); }
  void Upgrade() {
    store().UpgradeFormat();
    life_->Idle();
  }
  void Snapshot() {
    line_.version = LineVersion(line_.version.value() + 1);
    line_.layers.push_back(
        {LayerId(line_.version.value()), 1 << 30, 1 << 30, false, line_.version});
    store().AppendLine(line_);
  }
  void DeleteSnapshot() {
    line_.version = line_.layers[1].changed = LineVersion(line_.version.value() + 1);
    line_.removed.push_back({line_.layers[0].id, line_.layers[1].id, 1 << 30, line_.version});
    line_.layers.erase(line_.layers.begin());
    store().AppendLine(line_);
  }
  void Append(uint32_t chunk, BlockRange blocks, EntryKind kind) {
    version_ = Version(version_.epoch(), version_.sequence() + 1);
    const uint64_t position = store().AppendEntry(
        kChain, MakeEntry(pool_, kind, Key(chunk), line_.newest().id, blocks, version_));
    life_->Run();
    EXPECT_GE(life_->durable(), position) << "the log stalls";
  }
  void Write(uint32_t chunk, BlockRange blocks, EntryKind kind = EntryKind::kData) {
    Append(chunk, blocks, kind);
    store().SetCommitted(kChain, version_);
    for (uint32_t b = blocks.first; b < blocks.end(); ++b) {
      expected_[{chunk, b}] = {kind == EntryKind::kData ? State::kData : State::kHole, version_};
    }
  }
  void WriteVoided(uint32_t chunk, BlockRange blocks) {
    const Version kept = version_;
    Append(chunk, blocks, EntryKind::kData);
    version_ = Version(Epoch(kept.epoch().value() + 1), 0);
    store().AppendVoid(kChain, kept, version_.epoch());
  }
  void WriteRandomly(int writes, bool trims = false) {
    for (int i = 0; i < writes && !HasFailure(); ++i) {
      const auto chunk = static_cast<uint32_t>(random_.Below(kChunks));
      const BlockRange blocks{static_cast<uint32_t>(random_.Below(kBlocks - 16)),
                              static_cast<uint32_t>(1 + random_.Below(16))};
      if (i % 50 == 7) WriteVoided(chunk, {blocks.first + 1, blocks.count});
      Write(chunk, blocks, trims && i % 200 == 9 ? EntryKind::kHole : EntryKind::kData);
    }
  }
  // Every block is right, or fails and is in a reported range. Returns how many fail.
  uint32_t CountFailing() {
    uint32_t failing = 0;
    std::map<ChunkKey, BlockRange> reported;
    for (const UncertainRange& range : store().Uncertain(SIZE_MAX))
      reported[range.chunk] = range.blocks;
    for (uint32_t at = 0; at < kChunks * kBlocks; at += 256) {
      const uint32_t chunk = at / kBlocks, first = at % kBlocks;
      const TestRead read(*life_, Key(chunk), ViewOf(line_), line_.newest().id, {first, 256});
      EXPECT_TRUE(read.status().ok()) << read.status();
      for (uint32_t i = 0; i < 256 && !HasFailure(); ++i) {
        if (read[i].state == State::kDamaged && reported[Key(chunk)].Contains(first + i)) {
          ++failing;
          continue;
        }
        const auto [state, version] = expected_[{chunk, first + i}];
        EXPECT_EQ(read[i].state, state) << at + i;
        EXPECT_EQ(read[i].version, version) << at + i;
        EXPECT_TRUE(state != State::kData || read.Matches(i, version)) << at + i;
      }
    }
    return failing;
  }
  void ExpectNoLeak() {
    store().AppendDropLineage(kLineage);
    life_->Idle();
    EXPECT_EQ(store().usage().stored_bytes, 0u);
    EXPECT_EQ(store().usage().entries, 0u);
    EXPECT_TRUE(store().Uncertain(1).empty());
    Close();
  }
  // Leaves a closed disk on which nothing but a digest tells of a trim in chunk 1.
  void LoseATrim() {
    Upgrade();
    for (uint32_t chunk = 0; chunk < kChunks; ++chunk) Write(chunk, {0, 8});
    Write(1, {2, 2}, EntryKind::kHole);
    Close();
    damager_.EraseTables();
    ASSERT_EQ(damager_.EraseTrims(), 1);
  }
  bool ScanIsComplete(uint32_t chunk, Version above) {
    struct : ScanOp {
      void OnDone(const absl::Status&) override {}
    } scan;
    scan.chunk = Key(chunk);
    scan.above = above;
    for (; !scan.at_end && scan.damaged.empty(); life_->Run()) store().Scan(&scan);
    return scan.damaged.empty();
  }
  void CutPowerAtEachOperationOf(Repair repair, uint32_t failing) {
    const env::MemoryDisk damaged = disk_;
    bool was_cut = true;
    for (uint64_t cut = 1; was_cut && !HasFailure(); ++cut) {
      disk_ = damaged;
      disk_.CutPowerAt(disk_.operations() + cut);
      was_cut = !TryOpen(repair).ok();
      ASSERT_TRUE(disk_.power_lost() || !was_cut);
      life_ = nullptr;
      disk_.PowerCut(random_);
      disk_.CutPowerAt(0);
      Open(was_cut ? repair : Repair::kNone);
      EXPECT_EQ(CountFailing(), failing) << cut;
      life_ = nullptr;
    }
  }

  BufferPool pool_;
  Random random_{1 + static_cast<uint64_t>(GTEST_FLAG_GET(random_seed))};
  env::MemoryDisk disk_{env::DeviceInfo{.size_bytes = 80 << 20, .sector_bytes = 4096}};
  IndexDamager damager_{disk_};
  std::unique_ptr<StoreLife> life_;
  model::Line line_;
  Version version_{Epoch(1), 0};
  std::map<std::pair<uint32_t, uint32_t>, std::pair<State, Version>> expected_;
};

TEST_F(RepairTest, TheFormatChangesOnlyOnRequestAndUnknownFeaturesAreRefused) {
  Close();
  EXPECT_EQ(damager_.Super().format_version, 2u);
  Open();
  Upgrade();
  life_ = nullptr;
  Superblock super = damager_.Super();
  EXPECT_EQ(super.format_version, 3u);
  super.extension.features |= uint64_t{1} << 40;
  std::vector<uint8_t> block(kSuperblockBytes);
  EncodeSuperblock(super, block);
  disk_.Write(0, block);
  EXPECT_TRUE(absl::IsFailedPrecondition(TryOpen()));
  disk_.FlipBit(offsetof(Superblock, extension) + 9, 0);
  EXPECT_TRUE(TryOpen().ok()) << "a damaged superblock is not a newer one";
}

TEST_F(RepairTest, EitherCopyOfTheCheckpointIsEnoughAndBothAreRewritten) {
  Upgrade();
  WriteRandomly(100, /*trims=*/true);
  store().AppendNote("longer than a segment", std::string(3 << 20, 'x'));
  Close();
  for (const int copy : {0, 1, 0}) {
    const uint64_t at = damager_.CheckpointAt(copy), other = damager_.CheckpointAt(1 - copy);
    EXPECT_GT(std::max(at, other) - std::min(at, other), disk_.info().size_bytes / 16);
    damager_.EraseCheckpoint(copy);
    Open();
    EXPECT_EQ(store().repairs().checkpoints, std::vector{at});
    EXPECT_EQ(CountFailing(), 0u);
    life_ = nullptr;
  }
}

TEST_F(RepairTest, PowerMayFailAtEachOperationOfReplacingACheckpoint) {
  Upgrade();
  WriteRandomly(10);
  Close();
  damager_.EraseCheckpoint(0);
  CutPowerAtEachOperationOf(Repair::kNone, 0);
}

TEST_F(RepairTest, AFullDiskChangesItsFormatAndStillTakesOverwrites) {
  for (uint32_t at = 0; at < kChunks * kBlocks; at += 64) Write(at / kBlocks, {at % kBlocks, 64});
  for (uint32_t chunk = kChunks; store().usage().free_bytes > 0; ++chunk) Write(chunk, {0, 32});
  Upgrade();
  WriteRandomly(1500);
  life_->Idle();
  EXPECT_EQ(CountFailing(), 0u);
  ExpectNoLeak();
  EXPECT_GT(damager_.Super().extension.copy.batches, 0u);
}

// With moved blocks, voided writes, a merged layer, and digests that were computed beside writes.
TEST_F(RepairTest, AnyTableOfAnAgedDiskIsRebuilt) {
  WriteRandomly(500);
  Snapshot();
  Close();
  Open();
  store().UpgradeFormat();
  WriteRandomly(2000);
  DeleteSnapshot();
  WriteRandomly(100);
  ASSERT_GT(store().usage().cleaned_bytes, 0u);
  Close();
  const env::MemoryDisk intact = disk_;
  for (const TableRow& table : damager_.Tables()) {
    disk_ = intact;
    damager_.Erase(table.location * kLocationUnitBytes, size_t{2} * kPageBytes);
    Open(Repair::kIndex);
    EXPECT_EQ(store().repairs().lost_pages.size(), 2u);
    EXPECT_EQ(CountFailing(), 0u);
    ExpectNoLeak();
  }
}

TEST_F(RepairTest, WithTrimsAndCrashesNothingWrongIsEverRead) {
  Upgrade();
  for (int round = 0; round < 8 && !HasFailure(); ++round) {
    round % 2 == 0 ? Snapshot() : DeleteSnapshot();
    WriteRandomly(700, /*trims=*/true);
    life_->Idle();
    life_ = nullptr;
    const std::vector<TableRow> tables = damager_.Tables();
    for (int i = 0; i < 2; ++i) damager_.EraseTable(tables[random_.Below(tables.size())]);
    Open(Repair::kIndex);
    EXPECT_LT(CountFailing(), kChunks * kBlocks);
  }
  ExpectNoLeak();
}

TEST_F(RepairTest, ALostTrimCostsItsChunkUntilThatIsResynced) {
  LoseATrim();
  Open();
  EXPECT_TRUE(NeedsIndexRepair(TestRead(*life_, Key(0), {{LayerId(1)}}, {0, 1}).status()));
  for (const Repair repair : {Repair::kIndex, Repair::kNone}) {
    Open(repair);
    EXPECT_EQ(CountFailing(), kBlocks);
    EXPECT_EQ(store().TakeChains().at(kChain).uncertain, std::set{Key(1)});
    EXPECT_FALSE(store().damaged());
  }
  EXPECT_TRUE(ScanIsComplete(0, Version()));
  EXPECT_FALSE(ScanIsComplete(1, Version()));
  EXPECT_TRUE(ScanIsComplete(1, version_)) << "that mirror has the trim";
  store().AppendEntry(kChain, MakeEntry(pool_, EntryKind::kHole, Key(1), LayerId(1), {2, 2},
                                        version_, Arrival::kCommitted));
  store().AppendChunkBase(kChain, Key(1), version_);
  life_->Idle();
  Open();
  EXPECT_EQ(CountFailing(), 0u);
}

TEST_F(RepairTest, AnUncertainRangeEndsWhenNoLayerCanReadItAnyMore) {
  LoseATrim();
  Open(Repair::kIndex);
  Snapshot();
  Write(1, {5, 1});
  EXPECT_EQ(CountFailing(), kBlocks - 1);
  Write(1, store().Extent(Key(1), {0, kBlocksPerChunk}), EntryKind::kHole);
  life_->reactor().AdvanceBy(Duration::Seconds(3));
  EXPECT_EQ(CountFailing(), 0u);
  EXPECT_EQ(TestRead(*life_, Key(1), ViewOf(line_), LayerId(1), {2, 1})[0].state, State::kDamaged);
  DeleteSnapshot();
  life_->reactor().AdvanceBy(Duration::Seconds(3));
  EXPECT_TRUE(store().Uncertain(1).empty());
}

// The counters of chunk and segment agree with the older version, too.
TEST_F(RepairTest, AnOlderVersionDoesNotStandInForALostRecord) {
  Upgrade();
  Write(0, {0, 1});
  Write(0, {0, 1});
  Write(0, {1, 1});
  Close();
  damager_.EraseTables();
  damager_.EraseBatchesWith([](const Record& r) {
    return r.kind == RecordKind::kEntry && r.entry.version == Version(Epoch(1), 2).raw();
  });
  Open(Repair::kIndex);
  EXPECT_EQ(CountFailing(), kStripBlocks);
}

TEST_F(RepairTest, PowerMayFailAtEachOperationOfARepair) {
  LoseATrim();
  CutPowerAtEachOperationOf(Repair::kIndex, kBlocks);
}

TEST_F(RepairTest, Format2HasNoDigestsSoASalvageTrustsNothingOfALostPage) {
  Write(0, {0, 8});
  Close();
  damager_.EraseTables();
  Open(Repair::kSalvage);
  Open();
  EXPECT_EQ(CountFailing(), kStripBlocks);
}

TEST_F(RepairTest, ASalvageRebuildsALostCheckpointAtAnyAge) {
  for (int round = 0; round < 8 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    if (round == 4) Upgrade();
    WriteRandomly(round == 0 ? 20 : 900, /*trims=*/true);
    life_->Idle();
    if (round % 2 == 0) Close();
    life_ = nullptr;
    damager_.EraseCheckpoint(0);
    if (round >= 4) damager_.EraseCheckpoint(1);
    EXPECT_TRUE(absl::IsDataLoss(TryOpen()));
    Open(Repair::kSalvage);
    EXPECT_TRUE(store().repairs().replaced_checkpoint);
    Open();
    EXPECT_FALSE(store().damaged());
    EXPECT_EQ(CountFailing(), 0u);
  }
  ExpectNoLeak();
}

TEST_F(RepairTest, ASalvageReadsPastAGapInTheLogAndSaysSo) {
  Write(0, {0, 8});
  Write(kChunks, {0, 1}, EntryKind::kHole);
  Write(1, {0, 8});
  life_->Idle();
  life_ = nullptr;
  ASSERT_EQ(damager_.EraseTrims(), 1);
  Open(Repair::kSalvage);
  Open();
  EXPECT_TRUE(store().TakeChains().at(kChain).damaged);
  EXPECT_EQ(CountFailing(), 0u);
}

}  // namespace
}  // namespace storpool::chunkstore
