// The store dies at every device operation of a workload that keeps the cleaner at work on a nearly
// full disk: by power cut or by kill, and once more while it recovers. Everything acknowledged must
// be there, the store must open and go on (design 4.6, 4.9, 4.10).
#include <deque>
#include <set>

#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kDiskBytes = uint64_t{64} << 20;
const ChainId kChain(TableId(1), 9);
const LayerId kLayer(1);

// What the store was told, block by block, and what of it may still be lost.
class Ledger {
 public:
  Ledger(uint32_t blocks, uint64_t seed) : written_(blocks), content_(blocks), random_(seed) {}

  void Fill(StoreLife& life) {
    for (uint32_t block = 0; block < content_.size(); block += 64) {
      Append(life, block, 64, EntryKind::kData, Arrival::kPending);
      life.Run();
      Commit(life, 0);
    }
  }
  void Step(StoreLife& life) {
    const uint64_t dice = random_.Below(100);
    uint32_t count = 1 + static_cast<uint32_t>(random_.Below(dice < 25 ? 4 : 48));
    if (dice < large_percent_) count = kRequestBlocksMax;
    const auto at = static_cast<uint32_t>(random_.Below(written_ - count));
    const auto kind = dice >= 92 ? EntryKind::kHole : EntryKind::kData;
    const auto arrival = dice >= 80 && dice < 92 ? Arrival::kCommitted : Arrival::kPending;
    // A scan brings only what is newer than all that is pending there.
    if (arrival == Arrival::kCommitted) {
      for (const Op& op : open_) {
        if (at < op.first + op.count && op.first < at + count) return;
      }
    }
    Append(life, at, count, kind, arrival);
  }
  // W follows what is durable, all but the newest `keep`.
  void Commit(StoreLife& life, size_t keep) {
    Version committed;
    while (open_.size() > keep && open_.front().position <= life.durable()) {
      if (open_.front().arrival == Arrival::kPending) committed = open_.front().version;
      Take(open_.front());
      open_.pop_front();
    }
    if (committed != Version()) life.store().SetCommitted(kChain, committed);
  }
  // A new life has begun. Acknowledged is what was durable; of the rest a prefix may be there.
  void Survived(StoreLife& life, uint64_t durable) {
    const ChainRecord record = life.store().TakeChains()[kChain];
    std::set<Version> pending;
    for (const Entry& e : record.pending) pending.insert(e.version);
    bool lost = false;
    for (const Op& op : open_) {
      bool there = op.version <= record.committed || pending.contains(op.version);
      if (op.arrival == Arrival::kCommitted) there = VersionOf(life, op.first) >= op.version;
      EXPECT_TRUE(there || op.position > durable) << ToString(op.version) << " was acknowledged";
      EXPECT_FALSE(there && lost) << ToString(op.version) << " is there, one before it is not";
      lost = lost || !there;
      if (there) Take(op);
    }
    open_.clear();
    if (!pending.empty()) life.store().SetCommitted(kChain, *pending.rbegin());
    life.Run();
  }
  void Verify(StoreLife& life) const {
    for (uint32_t block = 0; block < content_.size(); block += 256) {
      const auto count = std::min<uint32_t>(256, static_cast<uint32_t>(content_.size()) - block);
      const TestRead read(life, KeyOf(block), {{kLayer}}, {block % kBlocksPerChunk, count});
      ASSERT_TRUE(read.status().ok()) << read.status();
      for (uint32_t i = 0; i < count; ++i) {
        const Block& want = content_[block + i];
        using State = BlockResult::State;
        ASSERT_EQ(read[i].state, want.hole ? State::kHole : State::kData) << "block " << block + i;
        ASSERT_EQ(read[i].version, want.version) << "block " << block + i;
        ASSERT_TRUE(want.hole || read.Matches(i, want.version)) << "block " << block + i;
      }
    }
  }
  size_t open() const { return open_.size(); }
  // Steps write to the first so many blocks from now on.
  void set_written(uint32_t blocks) { written_ = blocks; }
  void set_large_percent(uint32_t percent) { large_percent_ = percent; }
  uint64_t denied() const { return denied_; }

 private:
  struct Block {
    Version version;
    bool hole = false;
  };
  struct Op {
    uint64_t position = 0;
    uint32_t first = 0;
    uint32_t count = 0;
    Version version;
    bool hole = false;
    Arrival arrival = Arrival::kPending;
  };
  static ChunkKey KeyOf(uint32_t block) {
    return {LineageId(1), ChunkIndex(block / kBlocksPerChunk)};
  }
  static Version VersionOf(StoreLife& life, uint32_t block) {
    const TestRead read(life, KeyOf(block), {{kLayer}}, {block % kBlocksPerChunk, 1});
    return read[0].version;
  }
  void Append(StoreLife& life, uint32_t at, uint32_t count, EntryKind kind, Arrival arrival) {
    const auto size = static_cast<uint32_t>(content_.size());
    count = std::min({count, size - at, kBlocksPerChunk - at % kBlocksPerChunk});
    if (kind == EntryKind::kData && !life.store().Reserve(uint64_t{count} * kBlockBytes)) {
      ++denied_;
      return;
    }
    const Version version(Epoch(1), ++sequence_);
    const uint64_t position = life.store().AppendEntry(
        kChain, MakeEntry(life.pool(), kind, KeyOf(at), kLayer, {at % kBlocksPerChunk, count},
                          version, arrival));
    open_.push_back({position, at, count, version, kind == EntryKind::kHole, arrival});
  }
  void Take(const Op& op) {
    for (uint32_t b = op.first; b < op.first + op.count; ++b) {
      if (op.version > content_[b].version) content_[b] = {op.version, op.hole};
    }
  }

  uint32_t written_;
  uint32_t large_percent_ = 4;
  std::vector<Block> content_;
  std::deque<Op> open_;
  Random random_;
  uint32_t sequence_ = 0;
  uint64_t denied_ = 0;
};

class CleaningCrashTest : public testing::Test {
 protected:
  explicit CleaningCrashTest(bool rotational = false)
      : disk_({.size_bytes = kDiskBytes, .rotational = rotational, .can_discard = true}) {
    StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
  }
  void WorkAndDie(StoreLife& life, Ledger& ledger, uint64_t deaths) {
    disk_.set_latency([&](const env::DeviceIo&) {
      using Op = env::DeviceIo::Op;
      most_reads_ = std::max(most_reads_, life.device().CountUnderWay(Op::kRead, 16 << 10));
      most_large_writes_ =
          std::max(most_large_writes_, life.device().CountUnderWay(Op::kWrite, kRequestBytesMax));
      if (!HasFailure() && deaths_ < deaths)
        DieHere(disk_, ledger, life.durable(), disk_.operations());
      return Duration();
    });
    for (int turn = 0; deaths_ < deaths && !HasFailure(); ++turn) {
      for (int i = 0; i < steps_a_turn_; ++i) ledger.Step(life);
      life.reactor().RunTurn();
      if (turn % 3 == 0) life.Run();
      ledger.Commit(life, 6);
    }
    disk_.set_latency(nullptr);
    RecordProperty("deaths", static_cast<int>(deaths_));
  }
  // What stands on the disk when an operation has begun, and none has ended since.
  void DieHere(const env::MemoryDisk& now, const Ledger& told, uint64_t durable, uint64_t number) {
    SCOPED_TRACE("died at operation " + std::to_string(number));
    ++deaths_;
    BufferPool pool;
    Random random(number);
    env::MemoryDisk disk = now;
    disk.set_latency(nullptr);
    if (number % 3 == 0) disk.LandAbandoned();  // killed; the drive goes on
    if (number % 3 != 0) disk.PowerCut(random);
    if (number % 2 == 0) {
      {
        StoreLife life(&disk, pool);
        disk.CutPowerAt(disk.operations() + 1 + random.Below(60));
        (void)life.Open(limits_);
        died_in_recovery_ += disk.power_lost();
      }
      disk.PowerCut(random);
    }
    Ledger ledger = told;
    {
      StoreLife life(&disk, pool);
      const absl::Status opened = life.Open(limits_);
      ASSERT_TRUE(opened.ok()) << opened;
      EXPECT_FALSE(life.store().damaged());
      ledger.Survived(life, durable);
      ledger.Verify(life);
      for (int i = 0; i < 12 && !HasFailure(); ++i) {
        ledger.Step(life);
        life.Run();
        ledger.Commit(life, 1);
      }
      ledger.Commit(life, 0);
      EXPECT_EQ(ledger.open(), 0u) << "it stands still";
      if (number % 4 == 0) ledger.Verify(life);
      durable = life.durable();
    }
    disk.PowerCut(random);
    StoreLife life(&disk, pool);
    ASSERT_TRUE(life.Open(limits_).ok());
    ledger.Survived(life, durable);
    if (number % 4 == 1) ledger.Verify(life);
  }

  BufferPool pool_;
  env::MemoryDisk disk_;
  int steps_a_turn_ = 3;
  uint64_t deaths_ = 0;
  uint64_t died_in_recovery_ = 0;
  size_t most_reads_ = 0;  // under way together, at a death
  size_t most_large_writes_ = 0;
  std::optional<IndexLimits> limits_;
};

// The parameter is the number of crashes.
class FullDiskCrashTest : public CleaningCrashTest, public testing::WithParamInterface<uint64_t> {};
INSTANTIATE_TEST_SUITE_P(Short, FullDiskCrashTest, testing::Values(110));
INSTANTIATE_TEST_SUITE_P(Long, FullDiskCrashTest, testing::Values(330));

TEST_P(FullDiskCrashTest, AtEveryDeviceOperation) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(limits_).ok());
  const uint64_t usable = life.store().usage().usable_bytes;
  Ledger ledger(static_cast<uint32_t>(usable / kBlockBytes / 100 * 96), 1);
  ledger.Fill(life);
  for (int i = 0; i < 600; ++i) {  // until survivors lie everywhere
    ledger.Step(life);
    life.Run();
    ledger.Commit(life, 4);
  }
  const uint64_t reads = life.device().counters().reads;
  WorkAndDie(life, ledger, GetParam());
  EXPECT_GT(died_in_recovery_, deaths_ / 4);
  EXPECT_GT(life.device().counters().reads, reads) << "nothing was cleaned";
  EXPECT_GT(life.device().counters().discards, 0u);
}

TEST_F(CleaningCrashTest, WhileVictimsMoveSideBySideAndFourLargeBatchesAreUnderWay) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(limits_).ok());
  Ledger ledger(4096, 3);
  ledger.Fill(life);
  ledger.set_large_percent(75);
  while (life.device().counters().discards == 0) {
    ledger.Step(life);
    life.Run();
    ledger.Commit(life, 4);
  }
  steps_a_turn_ = 5;
  WorkAndDie(life, ledger, 120);
  EXPECT_GE(most_reads_, 3u);  // One victim and the index make two.
  EXPECT_EQ(most_large_writes_, 4u);
}

// The cleaner asks an index that is on the device, and has to wait for it.
TEST_F(CleaningCrashTest, WhileRunsAreWrittenAndMerged) {
  limits_ = kTinyLimits;
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(limits_).ok());
  Ledger ledger(3072, 2);
  ledger.Fill(life);
  while (life.device().counters().discards == 0) {
    ledger.Step(life);
    life.Run();
    ledger.Commit(life, 4);
  }
  WorkAndDie(life, ledger, 250);
  EXPECT_GT(died_in_recovery_, deaths_ / 4);
}

// Steps go on beside writes, on a disk so full that they need garbage collection.
TEST_F(CleaningCrashTest, AtEveryDeviceOperationOfDefragmentingAtRest) {
  struct Op : DefragmentOp {
    void OnDone() override { is_done = true; }
    bool is_done = true;
  } op;
  op.copy_bytes_max = 1u << 20;
  StoreLife life(&disk_, pool_);
  life.fragments() = {.blocks_min = 64, .fragments_max = 2, .small_writes_min = 1};
  ASSERT_TRUE(life.Open(limits_).ok());
  Ledger ledger(static_cast<uint32_t>(life.store().usage().usable_bytes / kBlockBytes * 7 / 10), 5);
  ledger.Fill(life);
  for (int i = 0; i < 400; ++i) {
    ledger.Step(life);
    life.Run();
    ledger.Commit(life, 0);
  }
  life.Idle();
  const uint64_t cleaned_bytes = life.store().usage().cleaned_bytes;
  disk_.set_latency([&](const env::DeviceIo& io) {
    if (!HasFailure() && io.op != env::DeviceIo::Op::kRead)
      DieHere(disk_, ledger, life.durable(), disk_.operations());
    return Duration();
  });
  for (int turn = 0; deaths_ < 80 && !HasFailure(); ++turn) {
    ASSERT_LT(turn, 100'000);
    if (std::exchange(op.is_done, false)) life.store().Defragment(&op);
    if (turn % 16 == 0) ledger.Step(life);
    life.reactor().RunTurn();
    ledger.Commit(life, 2);
  }
  disk_.set_latency(nullptr);
  life.Run();
  ledger.Commit(life, 0);
  ledger.Verify(life);
  EXPECT_GT(life.store().usage().defragmented_at_rest_bytes, 4u << 20);
  EXPECT_GT(life.store().usage().cleaned_bytes, cleaned_bytes);
  life.store().Defragment(&op);
  EXPECT_TRUE(life.Close().ok());
}

class DefragmentingCrashTest : public CleaningCrashTest {
 protected:
  DefragmentingCrashTest() : CleaningCrashTest(/*rotational=*/true) {}
};

TEST_F(DefragmentingCrashTest, AtEveryDeviceOperation) {
  StoreLife life(&disk_, pool_);
  ASSERT_TRUE(life.Open(limits_).ok());
  Ledger ledger(1024, 4);
  ledger.Fill(life);
  for (int round = 0; round < 4 && !HasFailure(); ++round) {
    for (int i = 0; i < 80; ++i) {
      ledger.Step(life);
      life.Run();
      ledger.Commit(life, 0);
    }
    life.Idle();
    disk_.set_latency([&](const env::DeviceIo& io) {
      if (!HasFailure() && io.op != env::DeviceIo::Op::kRead) {
        DieHere(disk_, ledger, life.durable(), disk_.operations());
      }
      return Duration();
    });
    ledger.Verify(life);
    ledger.Step(life);
    life.Run();
    ledger.Commit(life, 0);
    if (round == 3) {
      EXPECT_TRUE(life.Close().ok());
    }
    disk_.set_latency(nullptr);
  }
  EXPECT_GT(life.store().usage().defragmented_bytes, 8u << 20);
  EXPECT_GT(deaths_, 20u);
}

}  // namespace
}  // namespace storpool::chunkstore
