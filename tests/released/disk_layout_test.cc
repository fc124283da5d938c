// What stands around the records of a disk stays as it was released: superblocks, headers of
// segments and pages of tables are compared with disk_records.txt.
#include <cstring>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/format/table.h"
#include "tests/released/counting_fields.h"
#include "tests/released/golden_file.h"

namespace storpool::chunkstore {
namespace {

using released::CountingFields;
using released::GoldenFile;

const GoldenFile& Golden() {
  static const GoldenFile golden("tests/released/disk_records.txt");
  return golden;
}

template <class T>
std::string_view BytesOf(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

TEST(ReleasedDiskLayout, SegmentHeader) {
  CountingFields set;
  SegmentHeader header;
  set(header.store, header.incarnation, header.segment_sequence);
  set(header.before.number, header.before.crc);
  header.stream = static_cast<uint8_t>(StreamId::kSurvivors2);
  SealSegmentHeader(&header);
  Golden().Expect("segment_header", BytesOf(header));
  const std::string bytes = Golden().Bytes("segment_header");
  SegmentHeader released;
  ASSERT_EQ(bytes.size(), sizeof released);
  std::memcpy(&released, bytes.data(), sizeof released);
  EXPECT_TRUE(IsValid(released, header.store)) << "segments of released disks are not found";
}

Superblock SampleSuperblock() {
  CountingFields set;
  Superblock s;
  set(s.generation);
  for (uint8_t& byte : s.cluster) set(byte);
  set(s.store, s.incarnation, s.size_bytes, s.segment_bytes, s.segments, s.sector_bytes, s.disk);
  s.format_version = 1;
  s.flags = Superblock::kDamaged;
  CheckpointRoot& root = s.root;
  set(root.checkpoint, root.sequence, root.incarnation, root.log_end, root.segment_sequence);
  set(root.index_batches, root.index_segment, root.state_batch);
  set(root.index_last.number, root.index_last.crc);
  for (StreamPosition& at : root.streams) {
    set(at.last.number, at.last.crc, at.segment_sequence, at.segment, at.offset_bytes);
  }
  return s;
}

TEST(ReleasedDiskLayout, Superblock) {
  std::vector<uint8_t> block(kSuperblockBytes);
  EncodeSuperblock(SampleSuperblock(), block);
  const std::string_view used(reinterpret_cast<const char*>(block.data()),
                              offsetof(Superblock, extension));
  Golden().Expect("superblock", used);
  std::string released = Golden().Bytes("superblock");
  released.resize(kSuperblockBytes);
  Superblock back;
  ASSERT_TRUE(
      DecodeSuperblock({reinterpret_cast<const uint8_t*>(released.data()), released.size()}, &back)
          .ok())
      << "a released disk does not open any more";
  back.crc = 0;
  EXPECT_EQ(BytesOf(back), BytesOf(SampleSuperblock()));
}

TEST(ReleasedDiskLayout, FormatTwoDiffersInVersionAndPreviousSegment) {
  Superblock superblock = SampleSuperblock();
  superblock.format_version = 2;
  std::vector<uint8_t> block(kSuperblockBytes);
  EncodeSuperblock(superblock, block);
  Golden().Expect("superblock_2",
                  {reinterpret_cast<const char*>(block.data()), offsetof(Superblock, extension)});
  SegmentHeader header;
  header.previous = 0x01020304;
  SealSegmentHeader(&header);
  Golden().Expect("segment_header_2", BytesOf(header));
}

// Where a page is not zero: offset and bytes of each such word.
std::string WordsOf(const uint8_t* page) {
  std::string words;
  for (uint16_t at = 0; at < kPageBytes; at += sizeof(uint64_t)) {
    uint64_t word = 0;
    std::memcpy(&word, page + at, sizeof word);
    if (word != 0) words.append(BytesOf(at)).append(BytesOf(word));
  }
  return words;
}

// A patch of each form, and one that only takes away.
TEST(ReleasedDiskLayout, PagesOfATable) {
  const Version version(Epoch(0x31323), 0x34353637);
  std::vector<uint64_t> memory(2 * kPageBytes / sizeof(uint64_t));
  auto* bytes = reinterpret_cast<uint8_t*>(memory.data());
  TableBuilder builder;
  builder.Begin({bytes, 2 * kPageBytes}, true);
  Patch patch;
  for (const uint64_t step : {kUnitsPerBlock, 2 * kUnitsPerBlock}) {
    patch.Begin({0x0102030400 + step, 0x11121314});
    patch.Set(1, IndexEntry::Make(version, 0x4142434440, 0x51525354));
    patch.Set(63, IndexEntry::Make(version, 0x4142434440 + step, 0x61626364));
    builder.Add(patch);
  }
  patch.Begin({0x0102030500, 2});
  for (const uint32_t block : BlocksOf(0xfff0)) {
    patch.Set(block, IndexEntry::Make(version, IndexEntry::kHole, 0));
  }
  builder.Add(patch);
  patch.Begin({0x0102030500, 1});
  patch.whole = true;
  builder.Add(patch);
  Golden().Expect("table_row", BytesOf(builder.End(7, 9)));
  Golden().Expect("table_summary", WordsOf(bytes));
  Golden().Expect("table_page", WordsOf(bytes + kPageBytes));
}

TEST(ReleasedDiskLayout, Places) {
  constexpr uint64_t kSize = (uint64_t{256} << 20) + 512;
  EXPECT_EQ(SuperblockOffset(kSize, 0), 0u);
  EXPECT_EQ(SuperblockOffset(kSize, 1), (uint64_t{256} << 20) - (64 << 10));
  Superblock superblock;
  superblock.segment_bytes = 0x203000;
  EXPECT_EQ(SegmentOffset(superblock, 2), (64u << 10) + 2 * 0x203000);
}

}  // namespace
}  // namespace storpool::chunkstore
