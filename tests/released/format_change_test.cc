// Disks that released programs wrote are changed to today's format when they are opened, with a
// power cut at each operation of that. stored_test.py holds what they have against what was
// written.
#include <cstdlib>
#include <fstream>
#include <string>
#include <tuple>
#include <vector>

#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {
namespace {

Superblock SuperblockOf(const env::MemoryDisk& disk, int copy) {
  std::vector<uint8_t> block(kSuperblockBytes);
  disk.Read(SuperblockOffset(disk.info().size_bytes, copy), block);
  Superblock superblock;
  if (!DecodeSuperblock(block, &superblock).ok()) superblock.format_version = 0;
  return superblock;
}

env::MemoryDisk Unpacked(const std::string& name) {
  const std::string folder = testing::TempDir();
  const std::string unpack =
      "tar -C " + folder + " -xf tests/released/87384fa/stored.tar.xz " + name;
  EXPECT_EQ(std::system(unpack.c_str()), 0);
  std::ifstream file(folder + "/" + name, std::ios::binary | std::ios::ate);
  env::MemoryDisk disk(static_cast<uint64_t>(file.tellg()));
  file.seekg(0);
  const std::vector<uint8_t> zeroes(kBlockBytes);
  std::vector<uint8_t> block(kBlockBytes);
  for (uint64_t at = 0; file.read(reinterpret_cast<char*>(block.data()), kBlockBytes);
       at += kBlockBytes) {
    if (block != zeroes) disk.Write(at, block);
  }
  return disk;
}

// Of each block that is committed or pending: its place, version and checksum.
using Blocks = std::set<std::tuple<ChunkKey, LayerId, uint32_t, Version, uint32_t>>;

Blocks BlocksIn(StoreLife& life) {
  Blocks blocks;
  const auto add = [&](const Entry& entry) {
    const Place& place = entry.place;
    for (uint32_t i = 0; i < place.blocks.count; ++i) {
      blocks.insert({{place.lineage, place.chunk},
                     place.layer,
                     place.blocks.first + i,
                     entry.version,
                     i < entry.checksums.size() ? entry.checksums[i] : 0});
    }
  };
  for (const auto& [chain, record] : life.store().TakeChains()) {
    std::ranges::for_each(record.pending, add);
    for (const ChunkSize& chunk : life.store().ChunksAbove(chain, Version())) {
      std::ranges::for_each(ScanChunk(life, chunk.chunk), add);
    }
  }
  return blocks;
}

class FormatChangeTest : public testing::TestWithParam<std::string> {
 protected:
  FormatChangeTest() : released_(Unpacked(GetParam())) {
    std::ranges::copy(SuperblockOf(released_, 0).cluster, cluster_.begin());
  }
  // Tables are written while the old index is read, as on a large drive.
  absl::Status Open(StoreLife& life) const { return life.Open(kTinyLimits, cluster_); }

  BufferPool pool_;
  const env::MemoryDisk released_;
  ClusterUuid cluster_ = {};
};

// What a released program would need of the disk: all bytes that it had.
void ExpectNothingWrittenOver(const env::MemoryDisk& before, const env::MemoryDisk& now) {
  const Superblock superblock = SuperblockOf(before, 0);
  std::vector<uint8_t> old_bytes(kBlockBytes);
  std::vector<uint8_t> new_bytes(kBlockBytes);
  for (uint32_t segment = 0; segment < superblock.segments; ++segment) {
    before.Read(SegmentOffset(superblock, segment), old_bytes);
    now.Read(SegmentOffset(superblock, segment), new_bytes);
    SegmentHeader header;
    std::memcpy(&header, old_bytes.data(), sizeof header);
    const bool is_needed = header.segment_sequence > superblock.root.segment_sequence ||
                           segment == superblock.root.index_segment;
    EXPECT_TRUE(!is_needed || old_bytes == new_bytes) << "segment " << segment;
  }
}

TEST_P(FormatChangeTest, KeepsAllThroughAPowerCutAtEachOperation) {
  ASSERT_EQ(SuperblockOf(released_, 0).format_version, 1u);
  env::MemoryDisk disk = released_;
  Blocks blocks;
  uint64_t stored_bytes = 0;
  uint64_t first_write = 0;
  uint64_t operations = 0;
  {
    StoreLife life(&disk, pool_);
    disk.set_latency([&](const env::DeviceIo& io) {
      if (first_write == 0 && io.op == env::DeviceIo::Op::kWrite) first_write = disk.operations();
      return Duration();
    });
    ASSERT_TRUE(Open(life).ok());
    operations = disk.operations();
    blocks = BlocksIn(life);
    stored_bytes = life.store().usage().stored_bytes;
  }
  ASSERT_GT(blocks.size(), 500u);
  int between_copies = 0;
  for (uint64_t cut = first_write; cut <= operations && !HasFailure(); ++cut) {
    SCOPED_TRACE("power cut at " + std::to_string(cut));
    disk = released_;
    disk.CutPowerAt(cut);
    bool served = false;
    {
      StoreLife life(&disk, pool_);
      served = Open(life).ok();
    }
    Random random(cut);
    disk.PowerCut(random);
    disk.CutPowerAt(0);
    const uint32_t versions[2] = {SuperblockOf(disk, 0).format_version,
                                  SuperblockOf(disk, 1).format_version};
    between_copies += versions[0] != versions[1];
    if (versions[0] == 1 || versions[1] == 1) {
      EXPECT_FALSE(served);
      ExpectNothingWrittenOver(released_, disk);
    }
    StoreLife life(&disk, pool_);
    ASSERT_TRUE(Open(life).ok());
    EXPECT_FALSE(life.store().damaged());
    EXPECT_TRUE(BlocksIn(life) == blocks);
    EXPECT_EQ(life.store().usage().stored_bytes, stored_bytes);
    EXPECT_EQ(SuperblockOf(disk, 1).format_version, kFormatVersion);
  }
  EXPECT_GT(between_copies, 0);
}

INSTANTIATE_TEST_SUITE_P(Released, FormatChangeTest,
                         testing::Values("stopped_in_order/disk101",
                                         "killed_under_writes/disk201"));

}  // namespace
}  // namespace storpool::chunkstore
