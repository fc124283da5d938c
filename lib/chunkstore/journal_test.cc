// A store on a disk with a flash journal (design 4.21). Each device has its own volatile cache.
#include "lib/chunkstore/format/journal.h"

#include "gtest/gtest-spi.h"
#include "lib/chunkstore/journal_changes.h"
#include "lib/chunkstore/testing/store_model.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kSegment = 2 << 20;  // about, on a disk this small
constexpr uint32_t kLargeBlocks = 64;
constexpr uint32_t kLargePerSegment = kSegment / (kLargeBlocks * kBlockBytes);
constexpr ChainId kLargeChain = ChainId::FromRaw(0x10004);
constexpr ChunkKey kLargeChunk{LineageId(3), ChunkIndex(0)};
using Op = env::DeviceIo::Op;

struct Drives {
  env::MemoryDisk disk{uint64_t{96} << 20};
  env::MemoryDisk flash{kJournalSlotsMin * kSegment + (1 << 20)};

  env::MemoryDisk& one(bool is_flash) { return is_flash ? flash : disk; }
  void PowerCut(uint64_t seed) {
    Random random(seed);
    disk.PowerCut(random);
    flash.PowerCut(random);
  }
};

// A removal that a power cut interrupts ends in ~StoreLife, so its results must outlive that.
struct RemovalResults {
  JournalRemoval removal_;
};

class Life : private RemovalResults, public StoreLife {
 public:
  Life(Drives& drives, BufferPool& pool, bool ignores_durable = false)
      : StoreLife(&drives.disk, pool, /*checkpoint_log_bytes=*/1 << 20),
        flash_(UseJournal(&drives.flash, ignores_durable)) {}

  CrashDevice& flash() { return flash_; }
  absl::Status Add(uint64_t id = 5) {
    return Change([id](JournalChange c) { AddJournal(std::move(c), "/flash", id); });
  }
  absl::Status Remove(bool accepts_loss = false) {
    removal_ = {.accepts_loss = accepts_loss};
    absl::Status status =
        Change([this](JournalChange c) { RemoveJournal(std::move(c), removal_); });
    status.Update(removal_.erased);
    return status;
  }
  const JournalRemoval& removal() const { return removal_; }
  absl::Status Rename(const std::string& path) {
    return Change([&path](JournalChange c) { RenameJournal(std::move(c), path); });
  }

  // The large writes fill segments. Number n has its own blocks.
  uint64_t AppendLarge(uint32_t n) {
    EXPECT_TRUE(store().Reserve(uint64_t{kLargeBlocks} * kBlockBytes));
    return store().AppendEntry(kLargeChain, MakeEntry(pool(), EntryKind::kData, kLargeChunk,
                                                      LayerId(1), {n * kLargeBlocks, kLargeBlocks},
                                                      VersionOf(n), Arrival::kCommitted));
  }
  void WriteLarge(uint32_t first, uint32_t end) {
    for (uint32_t n = first; n < end; ++n) {
      AppendLarge(n);
      Run();
    }
  }
  bool HasLarge(uint32_t count) {
    for (uint32_t n = 0; n < count; ++n) {
      const TestRead read(*this, kLargeChunk, {{LayerId(1)}}, {n * kLargeBlocks, kLargeBlocks});
      for (uint32_t i = 0; i < kLargeBlocks; ++i) {
        if (read[i].state != BlockResult::State::kData) return false;
      }
      if (!read.Matches(0, VersionOf(n))) return false;
    }
    return true;
  }

 private:
  static Version VersionOf(uint32_t n) { return Version(Epoch(1), n + 1); }
  // After a power cut the change ends only with this object.
  absl::Status Change(const std::function<void(JournalChange)>& start) {
    const auto result = std::make_shared<absl::Status>(absl::UnavailableError("did not end"));
    start({device(), flash_, pool(), [result](absl::Status s) { *result = std::move(s); }});
    Run();
    return *result;
  }

  CrashDevice& flash_;
};

class JournalTest : public testing::Test {
 protected:
  JournalTest() {
    Life life(drives_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
    EXPECT_EQ(life.Add(), absl::OkStatus());
  }
  void WriteAndCrash(uint32_t first, uint32_t end) {
    Life life(drives_, pool_);
    ASSERT_EQ(life.Open(), absl::OkStatus());
    life.WriteLarge(first, end);
  }
  void ExpectWhole(Drives& drives, uint32_t large) {
    Life life(drives, pool_);
    ASSERT_EQ(life.Open(), absl::OkStatus());
    EXPECT_FALSE(life.store().damaged());
    EXPECT_TRUE(life.HasLarge(large));
  }
  bool IsRefused(Drives drives, const std::string& why) {
    const absl::Status status = Life(drives, pool_).Open();
    EXPECT_NE(status.message().find(why), std::string::npos) << status;
    return !status.ok();
  }

  // Returns the number of operations of the device whose power is cut at number `at`; 0: never.
  uint64_t CutWorkload(bool of_flash, uint64_t at, bool ignores_durable = false) {
    SCOPED_TRACE(testing::Message() << (of_flash ? "flash" : "disk") << " operation " << at);
    Drives drives = drives_;
    env::MemoryDisk& cut = drives.one(of_flash);
    const uint64_t before = cut.operations();
    if (at != 0) cut.CutPowerAt(before + at);
    StoreModel model(1);
    std::vector<uint64_t> large;  // positions
    uint64_t reported = 0;
    {
      Life life(drives, pool_, ignores_durable);
      const bool is_open = life.Open(kTinyLimits).ok();
      while (is_open && !cut.power_lost() && large.size() < kLargePerSegment + 3) {
        for (int i = 0; i < 6; ++i) model.Step(life);
        life.reactor().RunTurn();
        model.Adopt(life);
        large.push_back(life.AppendLarge(static_cast<uint32_t>(large.size())));
        life.Run();
        life.Idle();
      }
      reported = life.durable();
    }
    const uint64_t operations = cut.operations() - before;
    drives.PowerCut(at);
    std::erase_if(large, [reported](uint64_t position) { return position > reported; });
    if (!large.empty() && large.back() == reported) --reported;  // the model does not know it

    Life life(drives, pool_);
    EXPECT_EQ(life.Open(kTinyLimits), absl::OkStatus());
    if (!life.open()) return operations;
    EXPECT_FALSE(life.store().damaged());
    EXPECT_TRUE(life.store().repairs().empty());
    model.Adopted(life, reported);
    EXPECT_TRUE(life.HasLarge(static_cast<uint32_t>(large.size())));
    return operations;
  }

  // Cuts the power at each operation of `change`, then calls `check`.
  void CutChange(const std::function<absl::Status(Life&)>& change,
                 const std::function<void(Drives&)>& check) {
    for (const bool of_flash : {false, true}) {
      bool has_ended = false;
      for (uint64_t at = 1; !has_ended && !HasFailure(); ++at) {
        SCOPED_TRACE(testing::Message() << (of_flash ? "flash" : "disk") << " operation " << at);
        Drives drives = drives_;
        env::MemoryDisk& cut = drives.one(of_flash);
        cut.CutPowerAt(cut.operations() + at);
        {
          Life life(drives, pool_);
          has_ended = change(life).ok();
        }
        ASSERT_NE(has_ended, cut.power_lost());
        drives.PowerCut(at);
        cut.CutPowerAt(0);
        check(drives);
      }
    }
  }

  BufferPool pool_;
  Drives drives_;
};

// The first life leaves a segment to copy to the disk, and the workload fills another.
TEST_F(JournalTest, PowerCutAtEveryOperationOfEitherDeviceLosesNothingDurable) {
  WriteAndCrash(0, 1);
  for (const bool of_flash : {false, true}) {
    const uint64_t operations = CutWorkload(of_flash, 0);
    ASSERT_GT(operations, of_flash ? 60u : 10u);
    for (uint64_t at = 1; at <= operations && !HasFailure(); ++at) CutWorkload(of_flash, at);
  }
}

TEST_F(JournalTest, TheWorkloadFindsFlashThatIgnoresDurableWrites) {
  testing::TestPartResultArray failures;
  {
    const testing::ScopedFakeTestPartResultReporter intercept(&failures);
    CutWorkload(/*of_flash=*/true, 0, /*ignores_durable=*/true);
  }
  EXPECT_GT(failures.size(), 0);
}

TEST_F(JournalTest, PowerCutWhileItIsRemovedOrAddedLosesNothing) {
  WriteAndCrash(0, 2);
  CutChange([](Life& life) { return life.Remove(); }, [&](Drives& d) { ExpectWhole(d, 2); });
  ASSERT_EQ(Life(drives_, pool_).Remove(), absl::OkStatus());
  {
    StoreLife alone(&drives_.disk, pool_);
    ASSERT_EQ(alone.Open(), absl::OkStatus());
  }
  CutChange([](Life& life) { return life.Add(6); }, [&](Drives& d) { ExpectWhole(d, 2); });
}

// The offset of the last block that is not zero; 0 if there is none.
uint64_t LastUsedBlock(env::MemoryDisk& flash) {
  std::vector<uint8_t> block(kBlockBytes);
  for (uint64_t at = flash.info().size_bytes / kBlockBytes * kBlockBytes; at > 0;) {
    flash.Read(at -= kBlockBytes, block);
    if (std::ranges::count(block, 0) != kBlockBytes) return at;
  }
  return 0;
}

TEST_F(JournalTest, ARemovalStopsAtUnreadableDataUnlessItsLossIsAccepted) {
  WriteAndCrash(0, 2);
  const uint64_t bad = LastUsedBlock(drives_.flash);
  {
    Life life(drives_, pool_);
    life.flash().MakeUnreadable(bad, kBlockBytes);
    EXPECT_TRUE(absl::IsDataLoss(life.Remove()));
    EXPECT_EQ(life.removal().unreadable_bytes, kBlockBytes);
  }
  Drives kept = drives_;
  ExpectWhole(kept, 2);
  Life life(drives_, pool_);
  life.flash().MakeUnreadable(bad, kBlockBytes);
  EXPECT_EQ(life.Remove(/*accepts_loss=*/true), absl::OkStatus());
  EXPECT_EQ(life.removal().unreadable_bytes, kBlockBytes);
  EXPECT_EQ(LastUsedBlock(drives_.flash), 0u) << "no data stays on it";
}

TEST_F(JournalTest, WhatCannotBeCopiedInServiceIsCounted) {
  Life life(drives_, pool_);
  ASSERT_TRUE(life.Open().ok());
  life.WriteLarge(0, 1);
  life.flash().MakeUnreadable(LastUsedBlock(drives_.flash) - 4 * kBlockBytes, kBlockBytes);
  life.WriteLarge(1, 2 * kLargePerSegment);
  for (int i = 0; i < 5; ++i) life.Idle();
  EXPECT_EQ(life.store().journal_usage().unreadable_bytes, kBlockBytes);
}

TEST_F(JournalTest, PowerCutWhileItIsEnlargedLosesNothing) {
  WriteAndCrash(0, 2);
  env::DeviceInfo info = drives_.flash.info();
  std::vector<uint8_t> bytes(info.size_bytes);
  drives_.flash.Read(0, bytes);
  info.size_bytes *= 2;
  drives_.flash = env::MemoryDisk(info);
  drives_.flash.Write(0, bytes);
  CutChange([](Life& life) { return life.Rename("/flash"); },
            [&](Drives& d) { ExpectWhole(d, 2); });
  ASSERT_EQ(Life(drives_, pool_).Rename("/flash"), absl::OkStatus());
  Life life(drives_, pool_);
  ASSERT_EQ(life.Open(), absl::OkStatus());
  life.Idle();
  EXPECT_GT(life.store().journal_usage().size_bytes, bytes.size() * 3 / 2);
}

TEST_F(JournalTest, WritesDoNotWaitForTheDiskWhichGetsLongWrites) {
  Life life(drives_, pool_);
  ASSERT_TRUE(life.Open().ok());
  life.Idle();
  uint64_t longest = 0;
  drives_.disk.set_latency([&longest](const env::DeviceIo& io) {
    if (io.op == Op::kWrite) longest = std::max<uint64_t>(longest, io.slices[0].size_bytes);
    return Duration::Millis(8);
  });
  for (uint32_t n = 0; n < 2 * kLargePerSegment; ++n) {
    const uint64_t position = life.AppendLarge(n);
    life.Run();  // no time passes
    ASSERT_GE(life.durable(), position);
  }
  for (int i = 0; i < 5; ++i) life.Idle();
  EXPECT_GT(longest, kSegment * 3 / 4);
  EXPECT_EQ(life.store().journal_usage().queued_bytes, 0u);
}

TEST_F(JournalTest, WhenItIsFullWritesWaitForTheDiskAndThenContinue) {
  constexpr uint32_t kCount = (kJournalSlotsMin + 2) * kLargePerSegment;
  {
    Life life(drives_, pool_);
    ASSERT_TRUE(life.Open().ok());
    drives_.disk.set_latency([](const env::DeviceIo&) { return Duration::Millis(50); });
    uint32_t waited = 0;
    for (uint32_t n = 0; n < kCount; ++n) {
      const uint64_t position = life.AppendLarge(n);
      life.Run();
      waited += life.durable() < position ? 1 : 0;
      for (int i = 0; i < 50 && life.durable() < position; ++i) life.Idle();
      ASSERT_GE(life.durable(), position) << n;
    }
    EXPECT_GT(waited, 0u);
  }
  drives_.disk.set_latency(nullptr);
  drives_.PowerCut(1);
  ExpectWhole(drives_, kCount);
}

TEST_F(JournalTest, TheIndexMovesToAJournalThatIsAddedLater) {
  constexpr uint32_t kCount = 3 * kLargePerSegment;
  WriteAndCrash(0, 0);
  ASSERT_TRUE(Life(drives_, pool_).Remove().ok());
  {
    Life life(drives_, pool_);
    ASSERT_TRUE(life.Open(kTinyLimits).ok());
    life.WriteLarge(0, kCount);
    ASSERT_TRUE(life.Close().ok());
  }
  ASSERT_TRUE(Life(drives_, pool_).Add().ok());
  std::vector<uint8_t> block(kSuperblockBytes);
  drives_.disk.Read(0, block);
  Superblock super;
  ASSERT_TRUE(DecodeSuperblock(block, &super).ok());
  uint32_t index_reads = 0;  // of the disk, beyond the headers of segments
  drives_.disk.set_latency([&](const env::DeviceIo& io) {
    if (io.op != Op::kRead || io.offset_bytes < kAreaBytes) return Duration();
    const uint64_t start = io.offset_bytes - (io.offset_bytes - kAreaBytes) % super.segment_bytes;
    SegmentHeader header;
    drives_.disk.Read(start, {reinterpret_cast<uint8_t*>(&header), sizeof header});
    index_reads += io.offset_bytes != start && StreamId{header.stream} == StreamId::kIndex;
    return Duration();
  });
  for (const bool has_moved : {false, true}) {
    index_reads = 0;
    Life life(drives_, pool_);
    ASSERT_TRUE(life.Open(kTinyLimits).ok());
    for (int i = 0; i < 5; ++i) life.Idle();
    EXPECT_TRUE(life.HasLarge(kCount));
    EXPECT_EQ(index_reads == 0, has_moved);
    EXPECT_GT(life.store().journal_usage().index_bytes, 0u);
    EXPECT_EQ(life.store().journal_usage().spilled_bytes, 0u);
  }
}

TEST_F(JournalTest, AnIndexThatDoesNotFitSpillsOverToTheDisk) {
  constexpr uint32_t kStrips = 128, kChunks = 4096;  // 40 bytes of index for each hole
  Drives drives{.disk = env::MemoryDisk(uint64_t{1} << 30)};
  ASSERT_TRUE(Life(drives, pool_).Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
  ASSERT_TRUE(Life(drives, pool_).Add().ok());
  const auto key = [](uint32_t chunk) { return ChunkKey{LineageId(1), ChunkIndex(chunk)}; };
  {
    StoreLife life(&drives.disk, pool_);
    life.UseJournal(&drives.flash);
    ASSERT_TRUE(life.Open().ok());
    for (uint32_t n = 0; n < kChunks * kStrips; ++n) {
      life.store().AppendEntry(
          kLargeChain,
          MakeEntry(pool_, EntryKind::kHole, key(n / kStrips), LayerId(1), {n % kStrips * 64, 1},
                    Version(Epoch(1), n + 1), Arrival::kCommitted));
      if (n % 1024 == 0) life.Run();
    }
    ASSERT_TRUE(life.Close().ok());
  }
  Life life(drives, pool_);
  ASSERT_TRUE(life.Open().ok());
  life.WriteLarge(0, 2 * kLargePerSegment);
  EXPECT_GT(life.store().journal_usage().spilled_bytes, 0u);
  EXPECT_TRUE(life.HasLarge(2 * kLargePerSegment));
  for (uint32_t chunk = 0; chunk < kChunks; chunk += 97) {
    EXPECT_EQ(TestRead(life, key(chunk), {{LayerId(1)}}, {64, 1})[0].state,
              BlockResult::State::kHole);
  }
}

TEST_F(JournalTest, AMissingForeignOrOutdatedOneIsRefused) {
  WriteAndCrash(0, 1);
  const Drives older = drives_;
  WriteAndCrash(1, 2);
  WriteAndCrash(2, 3);
  const absl::Status alone = StoreLife(&drives_.disk, pool_).Open();
  EXPECT_NE(alone.message().find("journal /flash is missing"), std::string::npos) << alone;
  EXPECT_TRUE(IsRefused({drives_.disk}, "is not a journal"));
  EXPECT_TRUE(IsRefused({drives_.disk, older.flash}, "outdated"));
  EXPECT_TRUE(IsRefused({older.disk, drives_.flash}, "newer than this copy of the disk"));

  Drives other;
  ASSERT_TRUE(Life(other, pool_).Format({.disk = DiskId(2), .store = StoreId(8)}).ok());
  ASSERT_TRUE(Life(other, pool_).Add(9).ok());
  Drives mixed{drives_.disk, other.flash};
  EXPECT_TRUE(IsRefused(mixed, "another journal, of disk 2"));
  EXPECT_FALSE(Life(mixed, pool_).Rename("/other").ok());
  EXPECT_FALSE(Life(mixed, pool_).Remove().ok());
  ExpectWhole(drives_, 3);
}

TEST_F(JournalTest, EitherCopyOfItsTableSuffices) {
  WriteAndCrash(0, 2);
  for (const uint64_t copy : {0u, kJournalCopyBytes}) {
    Drives drives = drives_;
    drives.flash.FlipBit(copy + sizeof(JournalHeader), 1);
    ExpectWhole(drives, 2);
    drives = drives_;
    Life life(drives, pool_);
    life.flash().MakeUnreadable(copy, kBlockBytes);
    ASSERT_EQ(life.Open(), absl::OkStatus());
    EXPECT_TRUE(life.HasLarge(2));
  }
}

TEST_F(JournalTest, AFailedFlashDeviceFailsTheDisk) {
  Life life(drives_, pool_);
  ASSERT_TRUE(life.Open().ok());
  life.Idle();
  drives_.flash.FailOperations(drives_.flash.operations() + 1, 100, absl::DataLossError("EIO"));
  const uint64_t position = life.AppendLarge(0);
  life.Run();
  EXPECT_LT(life.durable(), position);
  EXPECT_FALSE(life.failure().ok());
}

}  // namespace
}  // namespace storpool::chunkstore
