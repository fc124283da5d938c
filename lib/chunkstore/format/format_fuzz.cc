// Feeds the decoder of batches arbitrary bytes, with a right checksum put over them, so that the
// records are reached, too.
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <vector>

#include "lib/chunkstore/format/format.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace storpool::chunkstore;
  std::vector<uint64_t> memory(size / 8 + 1);
  std::span<uint8_t> bytes(reinterpret_cast<uint8_t*>(memory.data()), size);
  if (size > 0) std::memcpy(bytes.data(), data, size);
  BatchHeader header;
  if (!LooksLikeBatch(bytes, &header) || header.descriptor_bytes > size) return 0;
  SealDescriptor(bytes.first(header.descriptor_bytes));
  if (!ParseBatchHeader(bytes, &header).ok()) __builtin_trap();
  RecordReader reader(bytes, header);
  Record record;
  uint64_t touched = 0;
  while (reader.Next(&record)) {
    for (const uint32_t c : record.checksums) touched += c;
    for (const MovedBlock& b : record.moved_blocks) touched += b.crc;
    for (const IndexEntry& e : record.entries) touched += e.low;
    for (const uint64_t w : record.use_bits) touched += w;
    for (const LineLayer& l : record.line_layers) touched += l.layer;
    for (const LineRemoved& r : record.line_removed) touched += r.layer;
    for (const TableRow& t : record.tables) touched += t.pages;
    for (const SegmentRow& s : record.segments) touched += s.bits;
    for (const ChunkRow& c : record.chunks) touched += c.data_blocks;
    for (const ChunkDigest& d : record.digests) touched += d.bits;
    for (const BacklogRow& b : record.backlog) touched += b.entry.high;
    for (const uint32_t segment : record.announced_segments) touched += segment;
    for (const CellRow& row : record.cell_rows) touched += row.indexed_blocks.back();
    for (const uint32_t segment : record.full_segments) touched += segment;
    record.PlaceAt(0).ForEachPart(record.data_blocks(),
                                  [&](uint32_t, uint32_t, uint64_t at) { touched += at; });
    for (const char c : record.text) touched += static_cast<uint64_t>(c);
  }
  volatile uint64_t sink = touched;
  (void)sink;
  return 0;
}
