// The store's part of a split (design 5.12): chunks and pending entries go to the children, and a
// crash leaves the table either whole or split.
#include "lib/chunkstore/state/chunk_table.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

constexpr TableId kTable(1);
constexpr uint32_t kChunks = 24, kCommitted = 4;
constexpr model::TableSplit kSplit{.first_chains = 2, .chains = 8};
using Chains = std::map<ChainId, ChainRecord>;

ChunkKey Key(uint32_t chunk) { return {LineageId(9), ChunkIndex(chunk)}; }
Version V(uint32_t sequence) { return Version(Epoch(1), sequence); }

class SplittingTest : public testing::Test {
 protected:
  // Each chunk has one entry. The first few of each chain are committed, the others pending.
  SplittingTest() {
    StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
    EXPECT_TRUE(life.Open().ok());
    for (uint32_t chunk = 0; chunk < kChunks; ++chunk) {
      const ChainId chain = ChainOf(Key(chunk), kTable, kSplit.first_chains);
      if (last_[chain]++ == 0) life.store().AppendAdopt(chain, Epoch(1), "config");
      versions_.push_back(V(last_[chain]));
      EXPECT_TRUE(life.store().Reserve(kBlockBytes));
      life.store().AppendEntry(chain, MakeEntry(pool_, EntryKind::kData, Key(chunk), LayerId(1),
                                                {0, 1}, versions_.back()));
    }
    life.Run();
    for (const auto& [chain, last] : last_) life.store().SetCommitted(chain, V(kCommitted));
    EXPECT_TRUE(life.Close().ok());
  }

  void ExpectChains(StoreLife& life, const Chains& chains, uint32_t count) {
    ASSERT_EQ(chains.size(), count);
    uint32_t with_data = 0;
    for (const auto& [id, chain] : chains) {
      const uint32_t last = last_.at(ChainId(kTable, id.index() % kSplit.first_chains));
      EXPECT_EQ(chain.config, "config");
      EXPECT_EQ(chain.committed, V(kCommitted));
      ASSERT_EQ(chain.pending.size(), last - kCommitted);
      for (const Entry& entry : chain.pending) {
        const bool is_own = ChainOf({entry.place.lineage, entry.place.chunk}, kTable, count) == id;
        EXPECT_EQ(entry.kind, is_own ? EntryKind::kData : EntryKind::kEmpty);
      }
      life.store().SetCommitted(id, V(last));
      life.Run();
      for (const ChunkSize& chunk : life.store().ChunksAbove(id, Version())) {
        EXPECT_EQ(ChainOf(chunk.chunk, kTable, count), id);
        ++with_data;
      }
    }
    EXPECT_EQ(with_data, kChunks);
    for (uint32_t chunk = 0; chunk < kChunks; ++chunk) {
      EXPECT_TRUE(TestRead(life, Key(chunk), {{LayerId(1)}}, {0, 1}).Matches(0, versions_[chunk]));
    }
  }

  static std::optional<Chains> Split(StoreLife& life, model::TableSplit to) {
    std::optional<Chains> chains;
    life.store().Split(kTable, to, [&chains](Chains all) { chains = std::move(all); });
    life.Run();
    return chains;
  }

  BufferPool pool_;
  env::MemoryDisk disk_{uint64_t{52} << 20};
  std::map<ChainId, uint32_t> last_;  // sequence numbers
  std::vector<Version> versions_;     // by chunk
};

TEST_F(SplittingTest, ChildrenHaveTheirChunksAndEmptyEntriesForTheOthers) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open().ok());
  ExpectChains(life, Split(life, kSplit).value_or(Chains()), kSplit.chains);
}

// As a mirror that lacks the entry receives it in a level-out.
TEST_F(SplittingTest, AnEmptyEntryDoesNotClaimItsChunk) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open().ok());
  const ChunkKey key = Key(kChunks);
  const ChainId sibling(TableId(2), 0), owner(TableId(2), 1);
  life.store().AppendEntry(sibling,
                           MakeEntry(pool_, EntryKind::kEmpty, key, LayerId(1), {0, 1}, V(1)));
  ASSERT_TRUE(life.store().Reserve(kBlockBytes));
  life.store().AppendEntry(owner, MakeEntry(pool_, EntryKind::kData, key, LayerId(1), {0, 1}, V(2),
                                            Arrival::kCommitted));
  life.Run();
  EXPECT_EQ(life.store().ChunksAbove(owner, Version()).size(), 1u);
  EXPECT_TRUE(life.store().ChunksAbove(sibling, Version()).empty());
}

TEST_F(SplittingTest, ASecondSplitFollowsACheckpointOfTheFirst) {
  for (const uint32_t chains : {4u, 8u}) {
    StoreLife life(&disk_, pool_);
    ASSERT_TRUE(life.Open().ok());
    EXPECT_EQ(Split(life, {kSplit.first_chains, chains}).value_or(Chains()).size(), chains);
    ASSERT_TRUE(life.Close().ok());
  }
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open().ok());
  EXPECT_EQ(life.store().splits()[kTable], kSplit);
  ExpectChains(life, life.store().TakeChains(), kSplit.chains);
}

TEST_F(SplittingTest, PowerCutAtEveryOperationLeavesItWholeOrSplit) {
  bool is_done = false;
  for (uint64_t at = 1; !is_done && !HasFailure(); ++at) {
    SCOPED_TRACE(at);
    env::MemoryDisk disk = disk_;
    {
      StoreLife life(&disk, pool_);
      ASSERT_TRUE(life.Open().ok());
      disk.CutPowerAt(disk.operations() + at);
      is_done = Split(life, kSplit).has_value();
    }
    ASSERT_TRUE(is_done || disk.power_lost());
    Random random(at);
    disk.PowerCut(random);
    disk.CutPowerAt(0);
    StoreLife life(&disk, pool_);
    ASSERT_TRUE(life.Open().ok());
    const bool is_split = life.store().splits().contains(kTable);
    EXPECT_TRUE(is_split || !is_done);
    ExpectChains(life, life.store().TakeChains(), is_split ? kSplit.chains : kSplit.first_chains);
  }
}

}  // namespace
}  // namespace storpool::chunkstore
