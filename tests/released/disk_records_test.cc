// The bytes on a disk stay as they were released: each kind of record is written from named fields,
// compared with disk_records.txt, and read back.
#include <cstring>
#include <optional>
#include <string>
#include <vector>

#include "gtest/gtest-spi.h"
#include "gtest/gtest.h"
#include "lib/base/entry.h"
#include "lib/chunkstore/format/format.h"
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

// A body of fixed fields, and what follows them in the record.
struct Sample {
  const char* name = "";
  std::string body;
  uint32_t payload_blocks = 0;
};

template <class... Parts>
Sample Of(const char* name, const Parts&... parts) {
  Sample sample;
  sample.name = name;
  (sample.body.append(BytesOf(parts)), ...);
  return sample;
}

EntryRecord SampleEntry(CountingFields& set) {
  EntryRecord e;
  set(e.lineage, e.volume, e.number, e.answered_below, e.location, e.chain, e.chunk, e.layer);
  set(e.line_version, e.generation, e.client);
  e.version = Version(Epoch(0x31323), 0x34353637).raw();
  e.first_block = 0x1234;
  e.block_count = 2;
  e.entry_kind = static_cast<uint8_t>(EntryKind::kData);
  e.arrival = static_cast<uint8_t>(Arrival::kCommitted);
  return e;
}

Sample VersionSample(const char* name, CountingFields& set) {
  VersionRecord r;
  set(r.chain, r.below_epoch);
  r.version = Version(Epoch(0x31323), 0x34353637).raw();
  return Of(name, r);
}

Sample SessionSample(const char* name, CountingFields& set) {
  SessionRecord r;
  set(r.volume, r.chain, r.generation, r.client, r.mark);
  for (uint64_t& word : r.bits) set(word);
  return Of(name, r);
}

Sample IdSample(const char* name, CountingFields& set) {
  IdRecord r;
  set(r.id);
  return Of(name, r);
}

Sample AdoptSample(CountingFields& set) {
  AdoptRecord r;
  set(r.chain);
  r.epoch = 0x31323;
  r.text_bytes = 5;
  Sample sample = Of("adopt", r);
  sample.body += "conf!";
  return sample;
}

Sample ChunkBaseSample(CountingFields& set) {
  ChunkBaseRecord r;
  set(r.lineage, r.chunk, r.chain);
  r.version = Version(Epoch(0x31323), 0x34353637).raw();
  return Of("base_of_chunk", r);
}

Sample NoteSample() {
  NoteRecord r;
  r.key_bytes = 3;
  r.is_first = 1;
  r.value_bytes = 5;
  Sample sample = Of("note", r);
  sample.body += "keyvalue";
  return sample;
}

Sample RecoveredSample(CountingFields& set) {
  RecoveredRecord r;
  for (BatchName& end : r.ends) set(end.number, end.crc);
  return Of("recovered", r);
}

Sample MovedSample(CountingFields& set) {
  MovedRecord r;
  set(r.lineage, r.chunk, r.layer);
  r.block_count = 1;
  MovedBlock block;
  set(block.crc);
  block.version = Version(Epoch(0x31323), 0x34353637).raw();
  block.block = 0x1234;
  Sample sample = Of("moved", r, block);
  sample.payload_blocks = 1;
  return sample;
}

Sample PageSample(CountingFields& set) {
  PageRecord r;
  set(r.lineage, r.chunk, r.layer, r.chain);
  r.run = 3;
  r.entry_count = 2;
  r.bitmap[1] = 1;
  r.bitmap[3] = uint64_t{1} << 63;
  const Version version(Epoch(0x31323), 0x34353637);
  return Of("page", r, IndexEntry::Make(version, 0x4142434445, 0x51525354),
            IndexEntry::Make(version, IndexEntry::kHole, 0));
}

Sample SegmentUseSample(CountingFields& set) {
  SegmentUseRecord r;
  set(r.first_segment);
  r.segments = 65;
  const uint64_t bits[2] = {0x5152535455565758, 1};
  return Of("segments_in_use", r, bits);
}

Sample LineSample(CountingFields& set) {
  LineRecord r;
  set(r.lineage, r.volume, r.parent_lineage, r.parent_size_bytes, r.parent_layer, r.version);
  set(r.since, r.table);
  r.flags = LineRecord::kForeignParent | LineRecord::kFirst;
  r.layer_count = r.removed_count = 1;
  LineLayer layer;
  set(layer.size_bytes, layer.cut_bytes, layer.layer, layer.changed, layer.sealed);
  LineRemoved removed;
  set(removed.cut_bytes, removed.layer, removed.into, removed.changed, removed.forgotten);
  return Of("line", r, layer, removed);
}

Sample TableSample() {
  Sample sample = Of("table", TableRecord{.number = 0x0102030405060708, .pages = 3});
  sample.payload_blocks = 6;
  return sample;
}

Sample SegmentsSample() {
  return Of("segments", ListRecord{.argument = 0x01020304, .count = 1},
            SegmentRow::Make(0x1234, StreamId::kSurvivors2, 0x2122232425));
}

AnnouncedRecord AnnouncedSample() {
  return {.next_serial = 0x010203040506, .next_table = 0x11121314, .count = 2};
}

Sample RunSample(CountingFields& set) {
  RunRecord r;
  set(r.from_strip, r.from_layer);
  r.count = r.is_first = 1;
  TableRow table;
  set(table.number, table.location, table.first_layer, table.last_layer, table.weight);
  table.first_strip = 0x414243444546;
  table.last_strip = 0x515253545556;
  table.pages = 3;
  return Of("run", r, table);
}

Sample ChunksSample(CountingFields& set) {
  ChunkRow row;
  set(row.lineage, row.chunk, row.chain, row.entries, row.data_blocks);
  row.serial = 0x414243444546;
  row.highest_version = Version(Epoch(0x31323), 0x34353637).raw();
  return Of("chunks", ListRecord{.argument = ListRecord::kDropped, .count = 1}, row);
}

Sample BacklogSample(CountingFields& set) {
  BacklogRow row;
  set(row.lineage, row.chunk, row.layer);
  row.strip = 0x414243444546;
  row.mask = 4;
  row.entry = IndexEntry::Make(Version(Epoch(0x31323), 0x34353637), 0x4142434445, 0x51525354);
  return Of("backlog", ListRecord{.count = 1}, row);
}

// A kind without a case does not compile: give it one, and its bytes a line in disk_records.txt.
std::optional<Sample> SampleOf(RecordKind kind) {
  CountingFields set;
  const uint32_t checksums[2] = {0xa1a2a3a4, 0xb1b2b3b4};
  switch (kind) {
    case RecordKind::kEntry: {
      Sample sample = Of("entry", SampleEntry(set), checksums);
      sample.payload_blocks = 2;
      return sample;
    }
    case RecordKind::kPendingAt:
      return Of("pending_at", SampleEntry(set), checksums);
    case RecordKind::kAdopt:
      return AdoptSample(set);
    case RecordKind::kVoid:
      return VersionSample("void", set);
    case RecordKind::kBase:
      return VersionSample("base_of_chain", set);
    case RecordKind::kCompleteUpTo:
      return VersionSample("complete_up_to", set);
    case RecordKind::kCommitted:
      return VersionSample("committed", set);
    case RecordKind::kChunkBase:
      return ChunkBaseSample(set);
    case RecordKind::kMinGeneration:
      return SessionSample("minimum_generation", set);
    case RecordKind::kWindow:
      return SessionSample("window", set);
    case RecordKind::kEndSession:
      return SessionSample("end_of_session", set);
    case RecordKind::kDiscardChain:
      return IdSample("discard_chain", set);
    case RecordKind::kDropLineage:
      return IdSample("drop_lineage", set);
    case RecordKind::kNote:
      return NoteSample();
    case RecordKind::kRecovered:
      return RecoveredSample(set);
    case RecordKind::kMoved:
      return MovedSample(set);
    case RecordKind::kPage:
      return PageSample(set);
    case RecordKind::kSegmentUse:
      return SegmentUseSample(set);
    case RecordKind::kLine:
      return LineSample(set);
    case RecordKind::kTable:
      return TableSample();
    case RecordKind::kRun:
      return RunSample(set);
    case RecordKind::kSegments:
      return SegmentsSample();
    case RecordKind::kChunks:
      return ChunksSample(set);
    case RecordKind::kBacklog:
      return BacklogSample(set);
    case RecordKind::kAnnounced:
      return Of("announced", AnnouncedSample(), checksums);
    case RecordKind::kHandedOver:
      return Of("handed_over", HandedOverRecord{.lineage = 0x0102030405, .line_version = 0x111213});
    case RecordKind::kPadding:
      return Of("padding");
    case RecordKind::kUncertain:  // in no release yet
    case RecordKind::kSplit:
    case RecordKind::kCells:
      break;
  }
  return std::nullopt;
}

BatchHeader SampleBatch() {
  CountingFields set;
  BatchHeader h;
  set(h.store, h.incarnation, h.number, h.before_crc, h.first_sequence, h.mark);
  set(h.segment_sequence, h.offset_bytes);
  h.stream = static_cast<uint8_t>(StreamId::kIndex);
  return h;
}

// A batch of one record, in memory that is aligned as a reader wants it.
struct Batch {
  explicit Batch(std::string_view descriptor) : words(descriptor.size() / 8) {
    std::memcpy(words.data(), descriptor.data(), descriptor.size());
  }
  std::span<uint8_t> bytes() {
    return {reinterpret_cast<uint8_t*>(words.data()), words.size() * 8};
  }
  std::vector<uint64_t> words;
};

std::string Encoded(RecordKind kind, const Sample& sample) {
  Batch batch(std::string(4096, '\0'));
  DescriptorWriter writer(batch.bytes());
  std::memcpy(writer.Add(kind, static_cast<uint32_t>(sample.body.size())), sample.body.data(),
              sample.body.size());
  BatchHeader header = SampleBatch();
  header.record_count = writer.records();
  header.descriptor_bytes = writer.bytes();
  header.payload_blocks = sample.payload_blocks;
  std::memcpy(batch.bytes().data(), &header, sizeof header);
  SealDescriptor(batch.bytes().first(writer.bytes()));
  return {reinterpret_cast<const char*>(batch.bytes().data()), writer.bytes()};
}

// What a decoded record has, in the order of its bytes.
std::string BodyOf(const Record& r) {
  std::string body;
  const auto add = [&](const auto& fixed) { body.append(BytesOf(fixed)); };
  const auto list = [&](const auto& items) {
    for (const auto& item : items) add(item);
  };
  switch (r.kind) {
    case RecordKind::kEntry:
    case RecordKind::kPendingAt:
      return add(r.entry), list(r.checksums), body;
    case RecordKind::kAdopt:
      return add(r.adopt), body.append(r.text), body;
    case RecordKind::kVoid:
    case RecordKind::kBase:
    case RecordKind::kCompleteUpTo:
    case RecordKind::kCommitted:
      return add(r.version), body;
    case RecordKind::kChunkBase:
      return add(r.chunk_base), body;
    case RecordKind::kMinGeneration:
    case RecordKind::kWindow:
    case RecordKind::kEndSession:
      return add(r.session), body;
    case RecordKind::kDiscardChain:
    case RecordKind::kDropLineage:
      return add(r.id), body;
    case RecordKind::kNote:
      return add(r.note), body.append(r.key), body.append(r.text), body;
    case RecordKind::kRecovered:
      return add(r.recovered), body;
    case RecordKind::kMoved:
      return add(r.moved), list(r.moved_blocks), body;
    case RecordKind::kPage:
      return add(r.page), list(r.entries), body;
    case RecordKind::kSegmentUse:
      return add(r.segment_use), list(r.use_bits), body;
    case RecordKind::kLine:
      return add(r.line), list(r.line_layers), list(r.line_removed), body;
    case RecordKind::kTable:
      return add(r.table), body;
    case RecordKind::kRun:
      return add(r.run), list(r.tables), body;
    case RecordKind::kSegments:
    case RecordKind::kChunks:
    case RecordKind::kBacklog:
      return add(r.list), list(r.segments), list(r.chunks), list(r.backlog), body;
    case RecordKind::kAnnounced:
      return add(r.announced), list(r.announced_segments), body;
    case RecordKind::kHandedOver:
      return add(r.handed_over), body;
    case RecordKind::kUncertain:
      return add(r.uncertain), body;
    case RecordKind::kSplit:
      return add(r.split), body;
    case RecordKind::kCells:
      return add(r.list), list(r.cell_rows), list(r.full_segments), body;
    case RecordKind::kPadding:
      return body;
  }
  return body;
}

TEST(ReleasedDiskRecords, EachKindIsWrittenAsReleased) {
  int kinds = 0;
  for (int kind = 0; kind < 256; ++kind) {
    const auto record_kind = static_cast<RecordKind>(kind);
    const std::optional<Sample> sample = SampleOf(record_kind);
    if (!sample) continue;
    ++kinds;
    Golden().Expect(sample->name, Encoded(record_kind, *sample));
  }
  EXPECT_GE(kinds, 27) << "a released kind of record is not known any more";
}

TEST(ReleasedDiskRecords, EachKindIsReadAsReleased) {
  for (int kind = 0; kind < 256; ++kind) {
    const std::optional<Sample> sample = SampleOf(static_cast<RecordKind>(kind));
    if (!sample) continue;
    SCOPED_TRACE(std::string("released disks hold this record: ") + sample->name);
    Batch batch(Golden().Bytes(sample->name));
    BatchHeader header;
    ASSERT_TRUE(ParseBatchHeader(batch.bytes(), &header).ok());
    EXPECT_EQ(header.offset_bytes, SampleBatch().offset_bytes);
    RecordReader reader(batch.bytes(), header);
    Record record;
    ASSERT_TRUE(reader.Next(&record)) << reader.status();
    EXPECT_EQ(static_cast<int>(record.kind), kind);
    EXPECT_EQ(record.payload_blocks, sample->payload_blocks);
    EXPECT_EQ(BodyOf(record), sample->body);
    EXPECT_FALSE(reader.Next(&record));
    EXPECT_TRUE(reader.status().ok()) << reader.status();
  }
}

// What the rest is for: two fields of the same width change places.
TEST(ReleasedDiskRecords, SwappedFieldsAreNoticed) {
  CountingFields set;
  ChunkBaseRecord swapped;
  set(swapped.lineage, swapped.chain, swapped.chunk);
  swapped.version = Version(Epoch(0x31323), 0x34353637).raw();
  EXPECT_NONFATAL_FAILURE(
      Golden().Expect("base_of_chunk", Encoded(RecordKind::kChunkBase, Of("", swapped))),
      "the bytes of 'base_of_chunk' are released");
}

}  // namespace
}  // namespace storpool::chunkstore
