// Whose copy of a chain counts, on disks as crashes and changes of members leave them.
#include <list>

#include "lib/chunkstore/testing/copy_fixture.h"
#include "lib/chunkstore/testing/index_damage.h"
#include "lib/chunkstore/testing/store_fixture.h"
#include "lib/control/convert.h"
#include "lib/offline/copy_reader.h"
#include "lib/offline/export.h"
#include "lib/offline/verify.h"
#include "lib/placement/locate.h"

namespace storpool::offline {
namespace {

using chunkstore::StoreLife;
using model::Role;

const ChunkKey kKey{LineageId(11), ChunkIndex(0)};
const ChainId kChain(TableId(1), placement::Locate(kKey.lineage, kKey.chunk, 64));
const LayerId kLayer(1);
constexpr uint64_t kVolumeBytes = uint64_t{4} * kBlockBytes;

class OfflineTest : public testing::Test {
 protected:
  // Disks 0 and 1 serve epoch 1, and have block 0 in version 1.1.
  OfflineTest() {
    model::Line line;
    line.lineage = kKey.lineage;
    line.table = kChain.table();
    line.version = LineVersion(1);
    line.layers = {{kLayer, kVolumeBytes, kVolumeBytes}};
    for (uint16_t id = 0; id < 2; ++id) {
      lives_[id] = std::make_unique<StoreLife>(&disks_[id], pool_);
      EXPECT_TRUE(lives_[id]->Format({.disk = DiskId(id), .store = StoreId(90 + id)}).ok());
      EXPECT_TRUE(lives_[id]->Open().ok());
      lives_[id]->store().AppendLine(line);
      Adopt(id, 1, Role::kServing, Role::kServing);
      Write(id, 1);
      lives_[id]->store().SetCommitted(kChain, Version(Epoch(1), 1));
    }
  }
  void Adopt(uint16_t id, uint32_t epoch, Role of_first, Role of_second) {
    model::ChainConfig config{kChain, Epoch(epoch), true, {}, {}};
    config.members = {{DiskId(1), StoreId(91), of_second, {}},
                      {DiskId(0), StoreId(90), of_first, {}}};
    lives_[id]->store().AppendAdopt(kChain, config.epoch,
                                    control::ToMessage({config, config, {}}).SerializeAsString());
    lives_[id]->Run();
  }
  void Write(uint16_t id, uint32_t sequence) {
    ASSERT_TRUE(lives_[id]->store().Reserve(kBlockBytes));
    lives_[id]->store().AppendEntry(
        kChain, chunkstore::MakeEntry(pool_, EntryKind::kData, kKey, kLayer, {0, 1},
                                      Version(Epoch(1), sequence)));
    lives_[id]->Run();
  }
  // After a crash.
  OfflineDisk* Offline(uint16_t id) {
    lives_[id] = nullptr;
    auto disk = OfflineDisk::Identify(loop_, devices_.emplace_back(reactor_, &disks_[id]), "disk");
    return offline_.emplace_back(*std::move(disk)).get();
  }
  // The sequence of what block 0 is exported as.
  uint32_t Exported(const std::vector<uint16_t>& ids) {
    std::vector<OfflineDisk*> disks;
    for (const uint16_t id : ids) EXPECT_TRUE(disks.emplace_back(Offline(id))->Recover().ok());
    const Catalog catalog = *Catalog::Of(disks);
    uint32_t found = 0;
    const auto write = [&](uint64_t offset, std::span<const uint8_t> bytes) {
      for (uint32_t sequence = 1; sequence < 4 && offset == 0; ++sequence) {
        std::vector<uint8_t> right(kBlockBytes);
        chunkstore::FillBlock(right.data(), kKey, 0, Version(Epoch(1), sequence));
        if (std::ranges::equal(bytes, right)) found = sequence;
      }
      return absl::OkStatus();
    };
    gaps_ =
        *Export(loop_, catalog, catalog.lines().at(kKey.lineage), kLayer, write, [](auto...) {});
    return found;
  }

  BufferPool pool_;
  env::MemoryDisk disks_[2] = {env::MemoryDisk(64 << 20), env::MemoryDisk(64 << 20)};
  std::unique_ptr<StoreLife> lives_[2];
  env::ManualReactor reactor_;
  const Loop loop_{reactor_, pool_, [this](const std::function<bool()>& is_done) {
                     while (!is_done()) reactor_.AdvanceBy(Duration::Millis(1));
                   }};
  std::list<env::MemoryDevice> devices_;
  std::list<std::unique_ptr<OfflineDisk>> offline_;
  std::vector<Gap> gaps_;
};

TEST_F(OfflineTest, WhatIsPendingOnAllMayHaveBeenAcknowledged) {
  for (const uint16_t id : {0, 1}) Write(id, 2);
  EXPECT_EQ(Exported({0}), 2u);
  EXPECT_TRUE(gaps_.empty());
  EXPECT_EQ(devices_.back().counters().writes, 0u);
}

TEST_F(OfflineTest, WhatAnOpeningHasVoidedDoesNotComeBack) {
  Write(0, 2);
  Adopt(1, 2, Role::kAway, Role::kServing);
  EXPECT_EQ(Exported({0, 1}), 1u);
  EXPECT_TRUE(gaps_.empty());
}

TEST_F(OfflineTest, ASyncingDiskAloneMayBeOld) {
  Write(1, 2);
  for (const uint16_t id : {0, 1}) Adopt(id, 2, Role::kSyncing, Role::kServing);
  EXPECT_EQ(Exported({0}), 1u);
  EXPECT_EQ(gaps_, (std::vector<Gap>{{Gap::Why::kMayBeOld, 0, kVolumeBytes}}));
  EXPECT_EQ(Exported({0, 1}), 2u);
  EXPECT_TRUE(gaps_.empty());
}

TEST_F(OfflineTest, ACopyWhoseConfigCannotBeReadMayBeOld) {
  lives_[0]->store().AppendAdopt(kChain, Epoch(1), "\xff");
  lives_[0]->Run();
  EXPECT_EQ(Exported({0}), 1u);
  EXPECT_EQ(gaps_, (std::vector<Gap>{{Gap::Why::kMayBeOld, 0, kVolumeBytes}}));
}

TEST_F(OfflineTest, DataWithoutALineIsNotPassedOverInSilence) {
  lives_[0]->store().AppendHeal(
      kChain, chunkstore::MakeEntry(pool_, EntryKind::kData, {LineageId(12), ChunkIndex(0)}, kLayer,
                                    {0, 1}, Version(Epoch(1), 2), Arrival::kCommitted));
  lives_[0]->Run();
  OfflineDisk* disk = Offline(0);
  ASSERT_TRUE(disk->Recover().ok());
  EXPECT_EQ(Catalog::Of({disk})->without_line(), std::set{LineageId(12)});
}

TEST_F(OfflineTest, ADiskWhoseLogIsDamagedSaysWhereAndIsNotBelieved) {
  for (const uint16_t id : {0, 1}) Write(id, 2);
  lives_[0]->Idle();
  std::vector<uint8_t> bytes(1 << 20), block(kBlockBytes);
  disks_[0].Read(0, bytes);
  chunkstore::FillBlock(block.data(), kKey, 0, Version(Epoch(1), 2));
  const auto batch_at = std::ranges::search(bytes, block).begin() - bytes.begin() - 512;
  disks_[0].FlipBit(batch_at + 100, 0);
  std::vector<Damage> found;
  EXPECT_TRUE(Verify(
                  *Offline(0), [&](const Damage& d) { found.push_back(d); }, [](auto...) {})
                  .ok());
  ASSERT_EQ(found.size(), 1u);
  EXPECT_EQ(found[0].kind, "log");
  EXPECT_NE(found[0].text.find("at byte " + std::to_string(batch_at)), std::string::npos);
  EXPECT_EQ(Exported({0}), 1u);
  EXPECT_EQ(gaps_.size(), 1u);
  EXPECT_EQ(Exported({0, 1}), 2u);
}

class OfflineCopyTest : public OfflineTest {
 protected:
  OfflineCopyTest() {
    lives_[0] = nullptr;
    chunkstore::CopyLife life(&disks_[0], pool_);
    EXPECT_TRUE(life.Start().ok());
    life.store().UpgradeFormat();
    life.WriteStream(5, bytes_, "head");
    EXPECT_TRUE(life.Close().ok());
  }
  OfflineDisk& Recovered(uint16_t id) {
    OfflineDisk& disk = *Offline(id);
    EXPECT_TRUE(disk.Recover().ok());
    return disk;
  }
  std::vector<std::string> Verified() {
    std::vector<std::string> found;
    const auto tell = [&](const Damage& damage) { found.push_back(damage.text); };
    EXPECT_TRUE(Verify(*Offline(0), tell, [](auto...) {}).ok());
    return found;
  }

  const std::string bytes_ = chunkstore::RandomBytes(1, 100000);
};

TEST_F(OfflineCopyTest, IsReadAndIsNoVolume) {
  OfflineDisk& disk = Recovered(0);
  EXPECT_EQ(CopyHeadOf(disk).value(), (chunkstore::CopyHead{5, bytes_.size(), "head"}));
  EXPECT_TRUE(ReadCopyStream(disk, 7, bytes_.size() - 7).value() == bytes_.substr(7));
  EXPECT_EQ(disk.chains().size(), 1u);
  EXPECT_EQ(Catalog::Of({&disk})->lines().size(), 1u);
  EXPECT_TRUE(Catalog::Of({&disk})->without_line().empty());
  EXPECT_TRUE(Verified().empty());
  EXPECT_EQ(Exported({0}), 1u);
  EXPECT_TRUE(absl::IsNotFound(CopyHeadOf(Recovered(1)).status()));
}

TEST_F(OfflineCopyTest, IsReadWithoutTheIndex) {
  chunkstore::IndexDamager(disks_[0]).EraseTables();
  EXPECT_TRUE(ReadCopyStream(Recovered(0), 0, bytes_.size()).value() == bytes_);
}

TEST_F(OfflineCopyTest, ItsDamageIsNotAVolumes) {
  chunkstore::DamageBytes(disks_[0], bytes_.substr(kBlockBytes, 64));
  EXPECT_TRUE(absl::IsDataLoss(ReadCopyStream(Recovered(0), 0, bytes_.size()).status()));
  EXPECT_EQ(Verified(),
            std::vector<std::string>{"the metadata copy is damaged; use that of another disk"});
  EXPECT_EQ(Exported({0}), 1u);
  EXPECT_TRUE(gaps_.empty());
}

}  // namespace
}  // namespace storpool::offline
