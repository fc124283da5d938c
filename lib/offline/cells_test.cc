// The offline tools on a disk whose cells were used several times.
#include <list>
#include <vector>

#include "lib/chunkstore/testing/index_damage.h"
#include "lib/chunkstore/testing/store_fixture.h"
#include "lib/control/convert.h"
#include "lib/offline/batches.h"
#include "lib/offline/export.h"
#include "lib/offline/salvage.h"
#include "lib/offline/verify.h"
#include "lib/placement/locate.h"

namespace storpool::offline {
namespace {

class OfflineCellsTest : public testing::Test {
 protected:
  static constexpr ChunkKey kChunk{LineageId(11), ChunkIndex(0)};
  static constexpr uint32_t kMibs = 24;

  OfflineCellsTest() {
    chunkstore::StoreLife life(&disk_, pool_);
    EXPECT_TRUE(life.Format({.disk = DiskId(1), .store = StoreId(91)}).ok());
    EXPECT_TRUE(life.Open(chunkstore::kTinyLimits).ok());
    life.store().AllowCells();
    const ChainId chain(TableId(1), placement::Locate(kChunk.lineage, kChunk.chunk, 64));
    model::Line line;
    line.lineage = kChunk.lineage;
    line.table = chain.table();
    line.version = LineVersion(1);
    line.layers = {{LayerId(1), image_.size(), image_.size()}};
    life.store().AppendLine(line);
    model::ChainConfig config{chain, Epoch(1), true, {}, {}};
    config.members = {{DiskId(1), StoreId(91), model::Role::kServing, {}}};
    life.store().AppendAdopt(chain, config.epoch,
                             control::ToMessage({config, config, {}}).SerializeAsString());
    Random random(1);
    for (uint32_t sequence = 1; sequence <= 120; ++sequence) {
      const auto skip =
          static_cast<uint32_t>(random.OneIn(1, 4) ? random.Below(kRequestBlocksMax) : 0);
      const BlockRange blocks{static_cast<uint32_t>(random.Below(kMibs)) * kRequestBlocksMax + skip,
                              kRequestBlocksMax - skip};
      const Version version(Epoch(1), sequence);
      Entry entry =
          chunkstore::MakeEntry(pool_, EntryKind::kData, kChunk, LayerId(1), blocks, version);
      std::ranges::copy(entry.payload.span(), &image_[size_t{blocks.first} * kBlockBytes]);
      life.store().AppendEntry(chain, std::move(entry));
      life.Run();
      life.store().SetCommitted(chain, version);
    }
    EXPECT_GT(life.store().usage().cells_reused, 20u);
    EXPECT_TRUE(life.Close().ok());
  }
  OfflineDisk& Offline(env::MemoryDisk& medium) {
    return *offline_.emplace_back(
        *OfflineDisk::Identify(loop_, devices_.emplace_back(reactor_, &medium), "disk"));
  }
  bool ExportsTheImage(env::MemoryDisk& medium) {
    OfflineDisk& disk = Offline(medium);
    EXPECT_TRUE(disk.Recover().ok());
    const Catalog catalog = *Catalog::Of(std::vector{&disk});
    std::vector<uint8_t> exported(image_.size());
    const auto write = [&](uint64_t offset, std::span<const uint8_t> bytes) {
      std::ranges::copy(bytes, &exported[offset]);
      return absl::OkStatus();
    };
    const auto gaps = Export(loop_, catalog, catalog.lines().at(kChunk.lineage), LayerId(1), write,
                             [](auto...) {});
    return gaps.ok() && gaps->empty() && exported == image_;
  }
  bool SalvagesTheImage() {
    env::MemoryDisk& copy = copies_.emplace_back(disk_.info());
    return Salvage(Offline(disk_), devices_.emplace_back(reactor_, &copy), true, [](auto...) {})
               .ok() &&
           ExportsTheImage(copy);
  }

  BufferPool pool_;
  std::vector<uint8_t> image_ = std::vector<uint8_t>(size_t{kMibs} << 20);
  env::MemoryDisk disk_{96 << 20};
  std::list<env::MemoryDisk> copies_;
  chunkstore::IndexDamager damager_{disk_};
  env::ManualReactor reactor_;
  const Loop loop_{reactor_, pool_, [this](const std::function<bool()>& is_done) {
                     while (!is_done()) reactor_.AdvanceBy(Duration::Millis(1));
                   }};
  std::list<env::MemoryDevice> devices_;
  std::list<std::unique_ptr<OfflineDisk>> offline_;
};

TEST_F(OfflineCellsTest, AnIntactDiskIsVerifiedExportedAndDumped) {
  const auto tell = [](const Damage& damage) { ADD_FAILURE() << damage.text; };
  EXPECT_TRUE(Verify(Offline(disk_), tell, [](auto...) {}).ok());
  EXPECT_TRUE(ExportsTheImage(disk_));
  OfflineDisk& disk = Offline(disk_);
  uint32_t cells = 0;
  const auto count = [&](const FoundBatch& batch) {
    cells += batch.header.magic == chunkstore::BatchHeader::kCellMagic;
  };
  for (uint32_t segment = 0; segment < disk.superblock().segments; ++segment) {
    EXPECT_TRUE(VisitBatches(disk, segment, count).ok());
  }
  EXPECT_GT(cells, kMibs);
}

TEST_F(OfflineCellsTest, ASalvageWithoutTheIndexGivesTheSameImage) {
  damager_.EraseTables();
  EXPECT_TRUE(SalvagesTheImage());
}

TEST_F(OfflineCellsTest, ASalvageWithoutTheCheckpointGivesTheSameImage) {
  damager_.EraseCheckpoint(0);
  damager_.EraseCheckpoint(1);
  EXPECT_TRUE(SalvagesTheImage());
}

}  // namespace
}  // namespace storpool::offline
