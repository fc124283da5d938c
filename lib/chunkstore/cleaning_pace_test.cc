// How a disk that fills up shares its work between clients and cleaning, counted in turns and bytes
// (design 4.9).
#include <algorithm>

#include "gtest/gtest.h"
#include "lib/base/random.h"
#include "lib/chunkstore/testing/sparse_device.h"

namespace storpool::chunkstore {
namespace {

// Returns the blocks that it has written.
uint64_t FillTo(SparseStore& store, uint64_t percent) {
  store.Format();
  store.Open(1);
  const uint64_t blocks = store.store().usage().usable_bytes / 100 * percent / kBlockBytes;
  for (uint64_t block = 0; block < blocks; block += kRequestBlocksMax) {
    store.Write(block, kRequestBlocksMax);
    store.Finish();
  }
  return blocks;
}

TEST(FullDiskTest, NothingGathersWhereItsRoomCouldBeMissed) {
  SparseMedium medium({.size_bytes = uint64_t{1} << 30, .sector_bytes = 4096});
  SparseStore store(medium);
  FillTo(store, 90);
  const uint64_t stored_bytes = store.store().usage().stored_bytes;
  store.Write(0, 1);
  store.Finish();
  EXPECT_EQ(store.store().usage().stored_bytes, stored_bytes);
}

TEST(CleaningPaceTest, NoWriteWaitsForTheEndOfARound) {
  SparseMedium medium({.size_bytes = uint64_t{1} << 30, .sector_bytes = 4096});
  uint64_t turns = 0;
  SparseStore store(medium, [&](bool begins) { turns += begins ? 1 : 0; });
  const uint64_t blocks = FillTo(store, 80);
  Random random(1);
  uint64_t most_turns = 0;
  for (int batch = 0; batch < 5000; ++batch) {
    for (int i = 0; i < 32; ++i) store.Write(random.Below(blocks), 1);
    turns = 0;
    store.Finish();
    most_turns = std::max(most_turns, turns);
    while (turns < 8) store.Turn();
  }
  EXPECT_GT(store.store().usage().cleaned_bytes, uint64_t{256} << 20);
  EXPECT_EQ(most_turns, 2u);
}

// Freeing at most twice what is written, of victims that live to 85 %, writes 12 bytes for each. At
// full speed it is 18.
TEST(CleaningPaceTest, CleaningIsSpreadOverWhatClientsWrite) {
  SparseMedium medium({.size_bytes = uint64_t{1} << 30, .sector_bytes = 4096});
  SparseStore store(medium);
  const uint64_t blocks = FillTo(store, 80);
  Random random(1);
  constexpr uint64_t kWindowBlocks = 512;
  uint64_t most_bytes = 0;
  for (int window = 0; window < 300; ++window) {
    const uint64_t before = store.device().counters().bytes_written;
    for (uint64_t i = 0; i < kWindowBlocks; ++i) {
      store.Write(random.Below(blocks), 1);
      for (int turn = 0; i % 32 == 31 && turn < 20; ++turn) store.Turn();
    }
    most_bytes = std::max(most_bytes, store.device().counters().bytes_written - before);
  }
  EXPECT_GT(most_bytes, 2 * kWindowBlocks * kBlockBytes) << "nothing was cleaned";
  EXPECT_LT(most_bytes, 15 * kWindowBlocks * kBlockBytes);
}

TEST(CleaningPaceTest, FreesLittleMoreThanClientsWrite) {
  SparseMedium medium({.size_bytes = uint64_t{1} << 30, .sector_bytes = 4096});
  SparseStore store(medium);
  const uint64_t blocks = FillTo(store, 70);
  Random random(1);
  const auto write_batch = [&] {
    for (int i = 0; i < 32; ++i) store.Write(random.Below(blocks), 1);
    store.Rest();
  };
  while (store.store().usage().cleaned_bytes == 0) write_batch();
  constexpr uint64_t kBytes = 16 << 20;
  for (uint64_t bytes = 0; bytes < kBytes; bytes += 32 * kBlockBytes) write_batch();
  const StoreUsage usage = store.store().usage();
  EXPECT_GT(usage.to_clean_bytes, 0u) << "the round has ended";
  EXPECT_GT(usage.cleaned_bytes, kBytes);
  EXPECT_LT(usage.cleaned_bytes, kBytes * 3 / 2);
}

// Two of these writes leave a fifth of a segment unused: they take all that the first pace frees.
TEST(CleaningPaceTest, ARoundThatDoesNotEndInTimeGoesFaster) {
  constexpr uint32_t kBlocks = 205;
  SparseMedium medium({.size_bytes = uint64_t{1} << 30, .sector_bytes = 4096});
  SparseStore store(medium);
  const uint64_t mibs = FillTo(store, 70) / kRequestBlocksMax;
  Random random(1);
  while (store.store().usage().cleaned_bytes == 0) {
    for (int i = 0; i < 32; ++i) store.Write(random.Below(mibs * kRequestBlocksMax), 1);
    store.Rest();
  }
  uint64_t bytes = 0;
  for (; store.store().usage().to_clean_bytes > 0; bytes += kBlocks * kBlockBytes) {
    store.Write(random.Below(mibs) * kRequestBlocksMax, kBlocks);
    store.Rest();
  }
  // The round is to gain 18 MiB, so it is late after 72.
  EXPECT_GT(bytes >> 20, 72u);
  EXPECT_LT(bytes >> 20, 120u);
}

// Free segments become no more, round after round.
TEST(CleaningPaceTest, GoesOnWhileClientsTakeAllThatItFrees) {
  SparseMedium medium({.size_bytes = uint64_t{1} << 30, .sector_bytes = 4096});
  SparseStore store(medium);
  const uint64_t blocks = FillTo(store, 98);
  Random random(1);
  for (uint64_t i = 0; i < blocks / 2; ++i) {
    store.Write(random.Below(blocks), 1);
    if (i % 32 == 31) store.Finish();
  }
  EXPECT_GT(store.store().usage().cleaned_bytes, blocks / 4 * kBlockBytes);
}

// Writes MiBs over at random, on a disk that they fill to less than a half.
class LargeWritesTest : public testing::Test {
 protected:
  static constexpr uint64_t kVolumeMibs = 7 << 10;

  LargeWritesTest() {
    store_.Format();
    store_.Open(1);
    for (uint64_t mib = 0; mib < kVolumeMibs; ++mib) {
      store_.Write(mib * kRequestBlocksMax, kRequestBlocksMax);
      store_.Finish();
    }
  }
  // Returns the turns that they took.
  uint64_t WriteOver(int mibs) {
    for (int i = 0; i < mibs; ++i) {
      store_.Write(random_.Below(kVolumeMibs) * kRequestBlocksMax, kRequestBlocksMax);
    }
    turns_ = 0;
    store_.Finish();
    return turns_;
  }
  StoreUsage usage() { return store_.store().usage(); }

  SparseMedium medium_{{.size_bytes = uint64_t{16} << 30, .sector_bytes = 4096}};
  uint64_t turns_ = 0;
  SparseStore store_{medium_, [this](bool begins) { turns_ += begins ? 1 : 0; }};
  Random random_{1};
};

// Each read takes a turn here, and a victim several for each MiB.
TEST_F(LargeWritesTest, CleaningKeepsUpWhereOneVictimAtATimeWouldNot) {
  uint64_t most_turns = 0;
  for (int i = 0; i < 8000; ++i) most_turns = std::max(most_turns, WriteOver(3));
  EXPECT_GT(usage().cleaned_bytes, uint64_t{4} << 30);
  EXPECT_EQ(most_turns, 2u);
}

TEST_F(LargeWritesTest, WhatIsCleanedWhileClientsRestTakesTheirNextBurst) {
  while (usage().cleaned_bytes == 0) WriteOver(1);
  while (usage().to_clean_bytes > 0) WriteOver(1);
  const uint64_t beside_clients_bytes = usage().cleaned_bytes;
  store_.Pause();
  const uint64_t at_rest_bytes = usage().cleaned_bytes;
  EXPECT_GT(at_rest_bytes - beside_clients_bytes, uint64_t{256} << 20);
  for (int i = 0; i < 600; ++i) WriteOver(1);
  EXPECT_EQ(usage().cleaned_bytes, at_rest_bytes);
}

TEST_F(LargeWritesTest, ClientsThatWaitForOtherDisksDoNotCountAsResting) {
  while (usage().cleaned_bytes == 0) WriteOver(1);
  while (usage().to_clean_bytes > 0) WriteOver(1);
  const uint64_t before_bytes = usage().cleaned_bytes;
  for (int i = 0; i < 10; ++i) {
    WriteOver(1);
    store_.Pause(Duration::Millis(50));
  }
  EXPECT_EQ(usage().cleaned_bytes, before_bytes);
}

}  // namespace
}  // namespace storpool::chunkstore
