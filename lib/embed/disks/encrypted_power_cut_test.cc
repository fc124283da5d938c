// Power is cut at every operation of an encrypted disk: under a store, and in a key change. The
// drive tears writes at 512 bytes, inside the cipher's units.
#include <numeric>

#include "lib/chunkstore/key_area.h"
#include "lib/chunkstore/testing/store_model.h"
#include "lib/env/tls/xts_cipher.h"

namespace storpool::chunkstore {
namespace {

constexpr uint64_t kDiskBytes = uint64_t{56} << 20;

struct EncryptedLife : StoreLife {
  EncryptedLife(env::MemoryDisk& disk, BufferPool& pool)
      : StoreLife(&disk, pool, /*checkpoint_log_bytes=*/64 << 10) {
    env::XtsKey key;
    std::iota(key.begin(), key.end(), 1);
    Encrypt(env::MakeXtsCipher(key));
  }
  void Work(StoreModel& model) {
    for (int turn = 0; turn < 18 && failure().ok(); ++turn) {
      for (uint64_t i = model.random().Below(4); i < 4; ++i) model.Step(*this);
      reactor().RunTurn();
      if (model.random().OneIn(1, 3)) Run();
      if (model.random().OneIn(1, 6)) Idle();
    }
    Run();
  }
};

// Returns whether the workload was long enough for the cut.
bool CutStoreAt(env::MemoryDisk disk, uint64_t seed, uint64_t at) {
  SCOPED_TRACE(testing::Message() << "seed " << seed << ", cut at " << at);
  BufferPool pool;
  StoreModel model(seed);
  uint64_t reported = 0;
  disk.CutPowerAt(disk.operations() + at);
  {
    EncryptedLife life(disk, pool);
    if (life.Open(kTinyLimits).ok()) life.Work(model);
    reported = life.durable();
  }
  const bool was_cut = disk.power_lost();
  Random cuts(at);
  disk.PowerCut(cuts);
  EncryptedLife life(disk, pool);
  EXPECT_EQ(life.Open(kTinyLimits), absl::OkStatus());
  if (!life.open()) return false;
  EXPECT_FALSE(life.store().damaged());
  model.Adopted(life, reported);
  life.Work(model);
  model.Verify(life, model.now());
  return was_cut;
}

TEST(EncryptedPowerCutTest, AStoreKeepsWhatItReportedDurable) {
  env::MemoryDisk disk(kDiskBytes);
  BufferPool pool;
  ASSERT_TRUE(EncryptedLife(disk, pool).Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
  for (uint64_t seed = 1; seed <= 2; ++seed) {
    uint64_t at = 1;
    while (CutStoreAt(disk, seed, at) && !HasFailure()) ++at;
    EXPECT_GT(at, 40u);
  }
}

class KeyAreaTest : public testing::Test {
 protected:
  KeyAreaTest() { EXPECT_TRUE(Write(disk, {}, HeaderWith(1)).ok()); }

  static KeyHeader HeaderWith(uint8_t key) {
    KeyHeader header{.disk = 5, .generation = key};
    header.slot(KeySlot::kNode).fill(key);
    return header;
  }
  absl::Status Write(env::MemoryDisk& to, const KeyArea& former, const KeyHeader& header) {
    absl::Status result = absl::UnavailableError("did not end");
    StoreLife life(&to, pool);
    WriteKeyArea(life.device(), pool, former, header, [&](absl::Status s) { result = s; });
    life.Run();
    return result;
  }
  absl::StatusOr<KeyArea> Read(env::MemoryDisk& from) {
    absl::StatusOr<KeyArea> result;
    StoreLife life(&from, pool);
    ReadKeyArea(life.device(), pool, [&](absl::StatusOr<KeyArea> area) { result = area; });
    life.Run();
    return result;
  }
  void CutChangeEverywhere() {
    for (uint64_t seed = 0; seed < 64; ++seed) {
      env::MemoryDisk cut = disk;
      const KeyArea former = Read(cut).value();
      cut.CutPowerAt(cut.operations() + 1 + seed % 4);
      EXPECT_FALSE(Write(cut, former, HeaderWith(2)).ok());
      Random random(seed);
      cut.PowerCut(random);
      const absl::StatusOr<KeyArea> area = Read(cut);
      ASSERT_TRUE(area.ok()) << area.status() << ", seed " << seed;
      EXPECT_TRUE(area->header() == HeaderWith(1) || area->header() == HeaderWith(2));
      ASSERT_TRUE(Write(cut, *area, HeaderWith(3)).ok());
      EXPECT_TRUE(Read(cut)->copies == (KeyArea{{HeaderWith(3), HeaderWith(3)}}.copies));
    }
  }

  BufferPool pool;
  env::MemoryDisk disk{kDiskBytes};
};

TEST_F(KeyAreaTest, AnInterruptedChangeLeavesTheOldOrTheNewKey) { CutChangeEverywhere(); }

TEST_F(KeyAreaTest, AlsoIfOneCopyWasDamagedBefore) {
  const env::MemoryDisk whole = disk;
  for (const uint64_t offset : kKeyHeaderOffsets) {
    disk = whole;
    disk.Write(offset, std::vector<uint8_t>(kSuperblockBytes));
    CutChangeEverywhere();
  }
}

TEST_F(KeyAreaTest, TwoDamagedCopiesAreNoBlankDisk) {
  for (const uint64_t offset : kKeyHeaderOffsets) disk.FlipBit(offset + 2100, 0);
  EXPECT_TRUE(absl::IsDataLoss(Read(disk).status()));
}

TEST_F(KeyAreaTest, AGuestsHeaderDoesNotLockAnUnencryptedDiskWithADamagedSuperblock) {
  ASSERT_TRUE(StoreLife(&disk, pool)
                  .Format({.disk = DiskId(1), .store = StoreId(7), .overwrite = true})
                  .ok());
  disk.Write(0, std::vector<uint8_t>(kSuperblockBytes));
  EXPECT_TRUE(absl::IsNotFound(Read(disk).status()));
}

}  // namespace
}  // namespace storpool::chunkstore
