// Each kind of damage is found, and nothing else.
#include <iterator>
#include <set>

#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

const ChainId kChain(TableId(1), 7);
const ChunkKey kKey{LineageId(11), ChunkIndex(3)};
const LayerId kLayer(1);
constexpr uint32_t kBlocks = 600;  // of three segments
constexpr uint32_t kOfBatch = 20;
using Blocks = std::set<uint32_t>;

class InspectorTest : public testing::Test, public InspectOp {
 protected:
  struct Findings {
    Blocks damaged, hidden;
    uint32_t mended = 0;
    std::vector<uint64_t> mended_pages, lost_pages;
    uint64_t bytes = 0;
    bool is_clean() const {
      return damaged.empty() && hidden.empty() && mended == 0 && mended_pages.empty() &&
             lost_pages.empty();
    }
  };

  InspectorTest() {
    EXPECT_TRUE(StoreLife(&disk_, pool_).Format({.disk = DiskId(5), .store = StoreId(99)}).ok());
    Open();
    for (uint32_t first = 0; first < kBlocks; first += kOfBatch) Write({first, kOfBatch}, 1);
    EXPECT_TRUE(life_->Close().ok());
    Open();
  }
  void Open() {
    life_ = nullptr;
    life_ = std::make_unique<StoreLife>(&disk_, pool_);
    ASSERT_TRUE(life_->Open(kTinyLimits).ok());
  }
  Entry EntryOf(BlockRange blocks, uint32_t sequence) {
    return MakeEntry(pool_, EntryKind::kData, kKey, kLayer, blocks, Version(Epoch(1), sequence),
                     Arrival::kCommitted);
  }
  void Write(BlockRange blocks, uint32_t sequence) {
    life_->store().AppendHeal(kChain, EntryOf(blocks, sequence));
    life_->Run();
  }
  std::vector<uint8_t> BytesAt(uint64_t at, size_t size_bytes = kBlockBytes) {
    std::vector<uint8_t> bytes(size_bytes);
    disk_.Read(at, bytes);
    return bytes;
  }
  uint64_t PlaceOf(uint32_t block, uint32_t sequence = 1) {
    const Buffer wanted = EntryOf({block, 1}, sequence).payload;
    for (uint64_t at = kAreaBytes; at + kBlockBytes < disk_.info().size_bytes; at += 512) {
      if (std::ranges::equal(BytesAt(at), wanted.span())) return at;
    }
    ADD_FAILURE() << "block " << block << " is nowhere";
    return 0;
  }
  Superblock Super() {
    Superblock super;
    EXPECT_TRUE(DecodeSuperblock(BytesAt(0, kSuperblockBytes), &super).ok());
    return super;
  }
  uint64_t ContentsAt() {
    const StreamPosition at = Super().root.streams[static_cast<int>(StreamId::kIndex)];
    return SegmentOffset(Super(), at.segment) + at.offset_bytes;
  }

  // Of the table that was written last, which is in use.
  uint64_t TableAt() {
    uint64_t newest = 0, found = 0;
    for (uint64_t at = kAreaBytes; at + kAreaBytes < disk_.info().size_bytes; at += 512) {
      BatchHeader h;
      if (LooksLikeBatch(BytesAt(at, 512), &h) && h.payload_blocks > 0 &&
          h.stream == static_cast<uint8_t>(StreamId::kIndex) && h.number > newest) {
        newest = h.number;
        found = at + 512;
      }
    }
    return found;
  }
  bool ReadsAllRight() {
    for (uint32_t block = 0; block < kBlocks; ++block) {
      if (!TestRead(*life_, kKey, {{kLayer}}, {block, 1}).Matches(0, Version(Epoch(1), 1)))
        return false;
    }
    return true;
  }
  ChunkSummary Summary() {
    ChunkSummary summary;
    life_->store().Summarize(kChain, kKey, [&](auto made) { summary = made.value_or(summary); });
    life_->Run();
    return summary;
  }

  void OnDone(const absl::Status& status) override { EXPECT_TRUE(status.ok()) << status; }
  // `between` the steps.
  Findings Scrub(const std::function<void()>& between = [] {}) {
    Findings all;
    last_sequence = place = 0;
    for (at_end = false; !at_end && !HasFailure(); between()) {
      life_->store().Inspect(this);
      life_->Run();
      for (const Flaw& flaw : flaws) {
        (flaw.is_readable ? all.hidden : all.damaged).insert(flaw.block);
        EXPECT_EQ(flaw.chain, kChain);
      }
      all.mended += mended;
      std::ranges::copy(mended_pages, std::back_inserter(all.mended_pages));
      std::ranges::copy(lost_pages, std::back_inserter(all.lost_pages));
      all.bytes += live_bytes;
    }
    return all;
  }

  BufferPool pool_;
  env::MemoryDisk disk_{uint64_t{64} << 20};
  std::unique_ptr<StoreLife> life_;
};

TEST_F(InspectorTest, ReadsWhatLivesAndMindsNothingThatIsDead) {
  Write({5, 1}, 2);
  disk_.FlipBit(PlaceOf(5) + 9, 1);
  const Findings found = Scrub();
  EXPECT_TRUE(found.is_clean());
  EXPECT_EQ(found.bytes, uint64_t{kBlocks} * kBlockBytes);
}

TEST_F(InspectorTest, FindsBlocksThatAreRottenUnreadableMisdirectedStaleOrSwapped) {
  disk_.FlipBit(PlaceOf(1) + 100, 3);
  life_->device().MakeUnreadable(PlaceOf(45) + 512, 512);
  disk_.Write(PlaceOf(300), BytesAt(PlaceOf(100)));
  Write({400, 1}, 2);
  disk_.Write(PlaceOf(400, 2), BytesAt(PlaceOf(400)));
  const uint64_t one = PlaceOf(500), other = PlaceOf(599);
  const std::vector<uint8_t> kept = BytesAt(one);
  disk_.Write(one, BytesAt(other));
  disk_.Write(other, kept);
  const Findings found = Scrub();
  EXPECT_EQ(found.damaged, (Blocks{1, 45, 300, 400, 500, 599}));
  EXPECT_TRUE(life_->failure().ok());
}

TEST_F(InspectorTest, ShortStepsReadLittleAndMissNothing) {
  Write({1000, 200}, 1);
  for (const uint32_t block : {1031, 1032, 1199}) disk_.FlipBit(PlaceOf(block), 0);
  is_short = true;
  const Findings found = Scrub([this] { EXPECT_LT(live_bytes, 256u << 10); });
  EXPECT_EQ(found.damaged, (Blocks{1031, 1032, 1199}));
  EXPECT_EQ(found.bytes, uint64_t{kBlocks + 200} * kBlockBytes);
}

TEST_F(InspectorTest, WhatIsHealedOrWrittenOverIsNoFlawAnyMore) {
  for (const uint32_t block : {1, 2, 3}) disk_.FlipBit(PlaceOf(block), 0);
  while (flaws.empty() && !at_end) {
    life_->store().Inspect(this);
    life_->Run();
  }
  ASSERT_EQ(flaws.size(), 3u);
  Write({1, 1}, 1);
  Write({3, 1}, 2);
  life_->store().InspectAgain(this);
  life_->Run();
  ASSERT_EQ(flaws.size(), 1u);
  EXPECT_EQ(flaws[0].block, 2u);
}

// Also of the last batch of all, behind which nothing says that it was there.
TEST_F(InspectorTest, FindsTheBlocksThatADamagedRecordHides) {
  disk_.FlipBit(PlaceOf(kBlocks - kOfBatch) - 512 + 90, 1);
  disk_.FlipBit(PlaceOf(kBlocks - 1), 1);
  Findings found = Scrub();
  EXPECT_EQ(found.damaged, Blocks{kBlocks - 1});
  EXPECT_EQ(found.hidden.size(), kOfBatch - 1);
  Write({kBlocks - kOfBatch, kOfBatch}, 1);
  EXPECT_TRUE(Scrub().is_clean());

  disk_.FlipBit(PlaceOf(kOfBatch) - 512 + 90, 1);
  found = Scrub();
  ASSERT_GT(found.hidden.size(), 5 * kOfBatch);
  EXPECT_EQ(*found.hidden.begin(), kOfBatch);
  EXPECT_EQ(*found.hidden.rbegin(), kOfBatch + found.hidden.size() - 1);
  EXPECT_EQ(found.bytes, uint64_t{kBlocks} * kBlockBytes);
}

TEST_F(InspectorTest, MendsSuperblocksCheckpointAndTheHeaderOfTheLog) {
  const std::vector<uint8_t> stale = BytesAt(0, kSuperblockBytes);
  EXPECT_TRUE(Scrub().is_clean());
  Write({7, 1}, 2);
  const Superblock super = Super();
  disk_.FlipBit(ContentsAt() + 90, 1);
  disk_.FlipBit(SegmentOffset(super, super.root.streams[0].segment) + 30, 1);
  disk_.FlipBit(SuperblockOffset(super.size_bytes, 1) + 40, 1);
  disk_.Write(0, stale);
  EXPECT_EQ(Scrub().mended, 4u);
  Write({8, 1}, 3);
  life_->Idle();
  Open();
  EXPECT_FALSE(life_->store().damaged());
  EXPECT_TRUE(TestRead(*life_, kKey, {{kLayer}}, {8, 1}).Matches(0, Version(Epoch(1), 3)));
  EXPECT_TRUE(Scrub().is_clean());
}

TEST_F(InspectorTest, ACheckpointThatBeginsWhileTheRootIsCheckedIsNoDamage) {
  life_->store().UpgradeFormat();
  life_->Run();
  disk_.set_latency([](const env::DeviceIo& io) {
    return Duration::Millis(io.op == env::DeviceIo::Op::kRead ? 1 : 100);
  });
  place = UINT32_MAX;  // Only the root is left.
  life_->store().Inspect(this);
  life_->Run();
  for (uint32_t i = 0; i <= kTinyLimits.replay_rows; ++i) life_->store().AppendBase(kChain, {});
  life_->reactor().AdvanceBy(Duration::Seconds(10));
  EXPECT_TRUE(at_end);
  EXPECT_EQ(mended, 0u);
}

TEST_F(InspectorTest, APageIsMadeAnewOfTheOthersBeItSummaryPatchesOrParity) {
  for (const uint32_t page : {0, 1, 2}) {
    const uint64_t at = TableAt() + uint64_t{page} * kPageBytes;
    if (page == 1) {
      life_->device().MakeUnreadable(at + 512, 512);
    } else {
      disk_.FlipBit(at + 100, 1);
    }
    EXPECT_EQ(Scrub().mended_pages, std::vector{at});
    Open();
    EXPECT_TRUE(Scrub().is_clean());
    EXPECT_TRUE(ReadsAllRight());
  }
}

TEST_F(InspectorTest, AReadThatComesUponADamagedPageHasItMendedAndAScrubTellsOfIt) {
  const uint64_t at = TableAt() + kPageBytes;
  disk_.FlipBit(at + 100, 1);
  Open();
  EXPECT_TRUE(ReadsAllRight());
  EXPECT_NE(TableAt() + kPageBytes, at);
  EXPECT_EQ(Scrub().mended_pages, std::vector{at});
}

TEST_F(InspectorTest, PowerMayFailAtEachOperationOfMendingATable) {
  life_ = nullptr;
  disk_.FlipBit(TableAt() + kPageBytes + 100, 1);
  const env::MemoryDisk damaged = disk_;
  bool was_cut = true;
  for (uint64_t cut = 1; was_cut && !HasFailure(); ++cut) {
    disk_ = damaged;
    Open();
    disk_.CutPowerAt(disk_.operations() + cut);
    struct : InspectOp {
      void OnDone(const absl::Status&) override {}
    } step;
    while (!step.at_end && !disk_.power_lost()) {
      life_->store().Inspect(&step);
      life_->Run();
    }
    was_cut = disk_.power_lost();
    life_ = nullptr;
    Random random(cut);
    disk_.PowerCut(random);
    Open();
    EXPECT_TRUE(ReadsAllRight()) << cut;
    EXPECT_TRUE(Scrub().lost_pages.empty());
    EXPECT_TRUE(Scrub().is_clean());
    EXPECT_TRUE(was_cut || cut > 5);
    life_ = nullptr;
  }
}

// Also where the cache has them no more, and blocks cannot be looked up.
TEST_F(InspectorTest, TwoDamagedPagesOfATableAreToldAndDoNotFailTheDisk) {
  const uint64_t at = TableAt();
  for (const uint64_t page : {at, at + kPageBytes}) disk_.FlipBit(page + 100, 1);
  Open();
  EXPECT_EQ(Scrub().lost_pages, (std::vector{at, at + kPageBytes}));
  EXPECT_TRUE(life_->failure().ok()) << life_->failure();
}

TEST_F(InspectorTest, SummariesDifferByWhatBothHaveCommittedAndByNothingElse) {
  EXPECT_FALSE(Summary().IsComparableWith(Summary())) << "without a line";
  model::Line line;
  line.lineage = kKey.lineage;
  line.version = LineVersion(1);
  line.layers = {{kLayer, 1 << 30, 1 << 30}};
  life_->store().AppendLine(line);
  life_->store().SetCommitted(kChain, Version(Epoch(1), 1));
  life_->Run();
  ChunkSummary before = Summary();
  Write({200, 1}, 1);  // the same in another place
  EXPECT_EQ(Summary().FirstDifference(before), std::nullopt);
  Write({200, 1}, 2);
  life_->store().SetCommitted(kChain, Version(Epoch(1), 2));
  ASSERT_TRUE(Summary().IsComparableWith(before));
  EXPECT_EQ(Summary().FirstDifference(before), std::nullopt) << "it may be on its way there";
  before.committed = Version(Epoch(1), 2);
  EXPECT_EQ(Summary().FirstDifference(before), 192u);
}

TEST_F(InspectorTest, DoesNotFollowALogThatGrowsFasterThanItReads) {
  uint32_t next = kBlocks;
  const Findings found = Scrub([&] {
    for (int i = 0; i < 20 && next + kOfBatch <= kBlocksPerChunk; ++i, next += kOfBatch) {
      Write({next, kOfBatch}, 1);
    }
  });
  EXPECT_LE(found.bytes, uint64_t{kBlocks} * kBlockBytes + Super().segment_bytes);
  disk_.FlipBit(PlaceOf(next - 1), 1);
  EXPECT_EQ(Scrub().damaged, Blocks{next - 1}) << "the next scrub reads the rest";
}

TEST_F(InspectorTest, WritesAndCleaningMeanwhileAreNoDamage) {
  Random random(1);
  uint32_t sequence = 1;
  const auto write_some = [&] {
    for (int i = 0; i < 40; ++i) {
      life_->Run();  // The last one is under way when the step begins.
      life_->store().AppendHeal(
          kChain, EntryOf({static_cast<uint32_t>(random.Below(4000)), 8}, ++sequence));
    }
  };
  for (; sequence < 12000 && !HasFailure(); is_short = !is_short) {
    EXPECT_TRUE(Scrub(write_some).is_clean());
  }
}

}  // namespace
}  // namespace storpool::chunkstore
