// The bytes that large writes cost with cells (design 4.22).
#include "gtest/gtest.h"
#include "lib/base/random.h"
#include "lib/chunkstore/testing/sparse_device.h"

namespace storpool::chunkstore {
namespace {

class CellCostsTest : public testing::Test {
 protected:
  explicit CellCostsTest(uint64_t disk_mibs = 1600)
      : medium_({.size_bytes = disk_mibs << 20, .can_discard = true}) {}

  void Fill(uint64_t percent) {
    store_.Format();
    store_.Open(1, kBudgetBytesMin);
    store_.store().AllowCells();
    store_.Rest();
    mibs_ = store_.store().usage().usable_bytes / 100 * percent >> 20;
    for (uint64_t mib = 0; mib < mibs_; ++mib) {
      store_.Write(mib * kRequestBlocksMax, kRequestBlocksMax);
      store_.Finish();
    }
  }
  // As much as the volume has, at random. Returns the bytes written for each byte.
  double Overwrite(const char* name, uint32_t blocks) {
    const uint64_t before = store_.device().counters().bytes_written;
    const uint64_t writes = mibs_ * kRequestBlocksMax / blocks;
    for (uint64_t i = 1; i <= writes; ++i) {
      store_.Write(random_.Below(writes) * blocks, blocks);
      if (i * blocks % 32 == 0) store_.Finish();
    }
    store_.Rest();
    const double cost = static_cast<double>(store_.device().counters().bytes_written - before) /
                        static_cast<double>(mibs_ << 20);
    RecordProperty(name, std::to_string(cost));
    return cost;
  }

  // At random in the first `area_mibs`, faster than garbage is collected.
  double Flood(uint32_t blocks, uint64_t area_mibs, uint64_t total_mibs) {
    const uint64_t before = store_.device().counters().bytes_written;
    for (uint64_t done = 0; done < total_mibs * kRequestBlocksMax; done += blocks) {
      store_.Write(random_.Below(area_mibs * kRequestBlocksMax / blocks) * blocks, blocks);
      if (done % (8 * kRequestBlocksMax) == 0) store_.Finish();
    }
    return static_cast<double>(store_.device().counters().bytes_written - before) /
           static_cast<double>(total_mibs << 20);
  }

  SparseMedium medium_;
  SparseStore store_{medium_};
  Random random_{1};
  uint64_t mibs_ = 0;
};

TEST_F(CellCostsTest, LargeWritesNeedNoGarbageCollectionOnADiskThatIsNearlyFull) {
  Fill(90);
  Overwrite("first", kRequestBlocksMax);
  EXPECT_LE(Overwrite("second", kRequestBlocksMax), 1.05);
  EXPECT_EQ(store_.store().usage().cleaned_bytes, 0u);
}

TEST_F(CellCostsTest, AfterSmallWritesLargeOnesBecomeCheapAgain) {
  Fill(70);
  Overwrite("ageing", 1);
  EXPECT_LE(Overwrite("small", 1), 2.1);
  EXPECT_LE(Overwrite("first", kRequestBlocksMax), 1.55);
  Overwrite("second", kRequestBlocksMax);
  EXPECT_LE(Overwrite("third", kRequestBlocksMax), 1.05);
}

class CellCostsOfLargerDiskTest : public CellCostsTest, public testing::WithParamInterface<int> {
 protected:
  CellCostsOfLargerDiskTest() : CellCostsTest(8192) {}
};

TEST_P(CellCostsOfLargerDiskTest, LargeWritesToOneAreaOfAnAgedDiskBecomeCheap) {
  Fill(GetParam());
  ASSERT_GT(Flood(16, mibs_, mibs_ / 3), 2.0);
  Flood(kRequestBlocksMax, 128, 6144);
  EXPECT_LE(Flood(kRequestBlocksMax, 128, 2048), 1.10);
}

INSTANTIATE_TEST_SUITE_P(PercentFull, CellCostsOfLargerDiskTest, testing::Values(90, 97));

}  // namespace
}  // namespace storpool::chunkstore
