// What a disk costs that is 70 % full and aged by random writes, in requests and bytes
// (design 4.9).
#include <vector>

#include "gtest/gtest.h"
#include "lib/base/random.h"
#include "lib/chunkstore/testing/sparse_device.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

class AgedTest : public testing::Test, private ReadOp {
 protected:
  static constexpr uint64_t kDiskBytes = uint64_t{1600} << 20;
  struct Costs {
    double reads = 0, lookups = 0, written = 0;  // for each write; bytes for each byte
  };

  explicit AgedTest(bool rotational = false)
      : medium_({.size_bytes = kDiskBytes, .rotational = rotational}) {
    store_.Format();
    store_.Open(1, kBudgetBytesMin);
    mibs_ = usage().usable_bytes / 100 * 70 >> 20;
    for (uint64_t mib = 0; mib < mibs_; ++mib) {
      store_.Write(mib * kRequestBlocksMax, kRequestBlocksMax);
      store_.Finish();
    }
  }
  StoreUsage usage() { return store_.store().usage(); }
  uint64_t volume_bytes() const { return mibs_ << 20; }

  // In batches of 32 blocks, or of one larger write.
  Costs Overwrite(uint64_t bytes, uint32_t blocks = 1, LayerId into = LayerId(1)) {
    const env::Device::Counters before = store_.device().counters();
    const uint64_t lookups = usage().move_lookups;
    const uint64_t writes = bytes / kBlockBytes / blocks;
    for (uint64_t i = 1; i <= writes; ++i) {
      store_.Write(random_.Below(mibs_ * kRequestBlocksMax / blocks) * blocks, blocks, into);
      if (i * blocks % 32 == 0) store_.Rest();
    }
    store_.Rest();
    const env::Device::Counters after = store_.device().counters();
    return {Ratio(after.reads - before.reads, writes),
            Ratio(usage().move_lookups - lookups, writes),
            Ratio(after.bytes_written - before.bytes_written, bytes)};
  }
  // 200 small writes a second.
  void WriteLightly(int seconds) {
    for (int i = 0; i < 200 * seconds; ++i) {
      store_.Write(random_.Below(mibs_ * kRequestBlocksMax), 1);
      store_.Pause(Duration::Millis(5));
    }
  }
  // Returns the device reads for each of the first MiBs, without those of what follows a read.
  double ReadMibs(uint64_t count, const std::vector<LayerCut>& layers = {{LayerId(1)}}) {
    uint64_t reads = 0;
    store_.set_seek_time(seek_time_);
    for (uint64_t mib = 0; mib < count; ++mib) {
      chunk = {LineageId(1), ChunkIndex(mib / 32)};
      line = ViewOf(chunk, layers);
      layer = layers.front().layer;
      blocks = {static_cast<uint32_t>(mib % 32 * kRequestBlocksMax), kRequestBlocksMax};
      results = results_;
      target = memory_.data();
      const uint64_t before = store_.device().counters().reads;
      is_read_ = false;
      store_.store().Read(this);
      while (!is_read_) store_.Turn();
      reads += store_.device().counters().reads - before;
      store_.Rest();
    }
    store_.set_seek_time(Duration());
    return Ratio(reads, count);
  }
  double Record(const char* name, double value) {
    RecordProperty(name, std::to_string(value));
    return value;
  }

  static double Ratio(uint64_t a, uint64_t b) {
    return static_cast<double>(a) / static_cast<double>(b);
  }

  SparseMedium medium_;
  SparseStore store_{medium_};
  uint64_t mibs_ = 0;
  Duration seek_time_;  // during ReadMibs

 private:
  void OnDone(const absl::Status& status) override {
    EXPECT_TRUE(status.ok()) << status;
    for (const BlockResult& result : results_) EXPECT_EQ(result.state, BlockResult::State::kData);
    is_read_ = true;
  }

  Random random_{1};
  BufferPool pool_;
  Buffer memory_ = pool_.Allocate(kRequestBytesMax);
  std::vector<BlockResult> results_{kRequestBlocksMax};
  bool is_read_ = false;
};

TEST_F(AgedTest, WritesCostFewReadsAndLookupsAndABurstAfterLightLoadMovesNothing) {
  Overwrite(volume_bytes() * 3 / 2);
  const Costs small = Overwrite(volume_bytes());
  EXPECT_LE(Record("small_reads", small.reads), 0.01);
  EXPECT_LE(Record("small_lookups", small.lookups), 0.1);
  EXPECT_LE(Record("small_written", small.written), 2.1);
  EXPECT_LE(usage().memory_bytes, MemoryBytesAllowed(kBudgetBytesMin, kDiskBytes));

  const uint64_t under_load_bytes = usage().cleaned_bytes;
  WriteLightly(10);
  const uint64_t ahead_bytes = usage().cleaned_bytes;
  EXPECT_GT(ahead_bytes, under_load_bytes + kDiskBytes / 50);
  Overwrite(kDiskBytes / 50);
  EXPECT_EQ(usage().cleaned_bytes, ahead_bytes);

  const Costs large = Overwrite(volume_bytes(), kRequestBlocksMax);
  EXPECT_LE(Record("large_reads", large.reads), 2.5);
  EXPECT_LE(Record("large_written", large.written), 2.1);
}

TEST_F(AgedTest, NeighboursOnTheDeviceAreReadTogetherAndFlashIsNotDefragmented) {
  Overwrite(volume_bytes() / 5);
  store_.Pause();
  EXPECT_LE(Record("reads", ReadMibs(100)), 50);
  EXPECT_EQ(usage().defragmented_bytes, 0u);
}

TEST_F(AgedTest, AfterARestLargeReadsTakeFewRequestsAndASecondRestCopiesNothing) {
  Overwrite(volume_bytes() * 3 / 2);
  store_.Pause();
  const uint64_t before = store_.device().counters().bytes_written;
  store_.DefragmentAtRest();
  const uint64_t written_bytes = store_.device().counters().bytes_written - before;
  EXPECT_LE(Record("written", Ratio(written_bytes, volume_bytes())), 1.6);
  EXPECT_EQ(usage().defragmented_at_rest_bytes, volume_bytes());
  EXPECT_LE(Record("reads", ReadMibs(mibs_)), 3);
  Overwrite(volume_bytes() / 100);
  store_.DefragmentAtRest();
  EXPECT_EQ(usage().defragmented_at_rest_bytes, volume_bytes());
}

TEST_F(AgedTest, RangesWithFewFragmentsAreCopiedOnlyIfLargeReadsTouchThem) {
  Overwrite(volume_bytes() / 8);
  store_.Pause();
  store_.DefragmentAtRest();
  EXPECT_LT(usage().defragmented_at_rest_bytes, volume_bytes() / 100);
  EXPECT_GT(ReadMibs(50), 20);
  store_.DefragmentAtRest();
  EXPECT_LT(usage().defragmented_at_rest_bytes, volume_bytes() / 100 + (50u << 20));
  EXPECT_LE(ReadMibs(50), 3);
}

TEST_F(AgedTest, ALayerThatHoldsLittleOfARangeIsNotCopied) {
  Overwrite(volume_bytes() / 4, 1, LayerId(2));
  store_.Pause();
  EXPECT_GT(ReadMibs(50, {{LayerId(2)}, {LayerId(1)}}), 20);
  store_.DefragmentAtRest();
  EXPECT_EQ(usage().defragmented_at_rest_bytes, 0u);
}

class AgedHardDiskTest : public AgedTest {
 protected:
  AgedHardDiskTest() : AgedTest(/*rotational=*/true) { seek_time_ = Duration::Millis(4); }
};

TEST_F(AgedHardDiskTest, ReadsWriteNothingIfItOnlyClaimsToRotate) {
  seek_time_ = Duration::Micros(200);
  Overwrite(volume_bytes() / 5);
  store_.Pause();
  const uint64_t before = store_.device().counters().bytes_written;
  EXPECT_GT(ReadMibs(100), 40);
  EXPECT_EQ(store_.device().counters().bytes_written, before);
}

TEST_F(AgedHardDiskTest, WhatWasReadOnceIsInOnePlace) {
  for (const uint64_t bytes : {volume_bytes() / 5, volume_bytes()}) {
    Overwrite(bytes);
    store_.Pause();
    EXPECT_GT(ReadMibs(100), 40);
    const uint64_t once_bytes = usage().defragmented_bytes;
    EXPECT_LE(Record("rereads", ReadMibs(100)), 4);
    EXPECT_LE(usage().defragmented_bytes, once_bytes + once_bytes / 20);
  }
}

TEST_F(AgedHardDiskTest, ASnapshotAndItsVolumeDoNotUndoEachOthersWork) {
  Overwrite(volume_bytes() / 5);
  Overwrite(volume_bytes() / 10, 1, LayerId(2));
  store_.Pause();
  const auto read_both = [&] {
    ReadMibs(20, {{LayerId(2)}, {LayerId(1)}});
    ReadMibs(20);
    return usage().defragmented_bytes;
  };
  const uint64_t once_bytes = read_both();
  EXPECT_GT(once_bytes, 20u << 20);
  EXPECT_EQ(read_both(), once_bytes);
}

TEST_F(AgedHardDiskTest, NothingIsRewrittenBesideHeavyWrites) {
  seek_time_ = Duration::Micros(1200);  // A read then ends before the writes count as paused.
  Overwrite(volume_bytes() / 5);
  for (int i = 0; i < 10; ++i) {
    Overwrite(2u << 20);
    EXPECT_GT(ReadMibs(1), 30);
  }
  EXPECT_EQ(usage().defragmented_bytes, 0u);
  store_.Pause();
  ReadMibs(1);
  EXPECT_GT(usage().defragmented_bytes, 0u);
}

}  // namespace
}  // namespace storpool::chunkstore
