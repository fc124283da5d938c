#include "lib/chunkstore/batch_cells.h"

#include <cstring>
#include <optional>

#include "lib/base/check.h"

namespace storpool::chunkstore {

BatchCells::BatchCells(BufferPool& pool, env::DeviceIo& batch)
    : descriptors_(pool.Allocate(size_t{kBatchCellsMax} * kCellDescriptorBytes)) {
  for (Write& write : writes_) {
    write.op = env::DeviceIo::Op::kWrite;
    write.durable = true;
    write.batch = &batch;
  }
}

void BatchCells::Offer(const Part& part) {
  SP_CHECK(offered_ < kBatchCellsMax);
  parts_[offered_++] = part;
}

void BatchCells::Take(SegmentTable& segments, bool may_open_segment, uint32_t held_segments_max) {
  for (; taken_ < offered_ && segments.cells().held_segments() < held_segments_max; ++taken_) {
    Part& part = parts_[taken_];
    const std::optional<CellPlace> cell =
        segments.TakeCell(part.blocks, taken_ + 1 < offered_, may_open_segment);
    if (!cell) return;
    part.location = cell->location;
    std::memcpy(part.place, &*cell, sizeof *cell);
  }
}

uint32_t BatchCells::blocks() const {
  uint32_t blocks = 0;
  for (const Part& part : taken()) blocks += part.blocks;
  return blocks;
}

void BatchCells::PrepareWrites(const SegmentTable& segments, const BatchHeader& header,
                               std::span<const uint8_t> descriptor) {
  write_count_ = 0;
  uint32_t part = 0;
  RecordReader reader(descriptor, header);
  for (Record record; part < taken_ && reader.Next(&record);) {
    for (uint32_t cell = 0; cell < record.cells.size(); ++cell, ++part) {
      const uint64_t location = record.cells[cell].location;
      const uint64_t at = location * kLocationUnitBytes - kCellDescriptorBytes;
      const std::span<uint8_t> to =
          descriptors_.span().subspan(size_t{part} * kCellDescriptorBytes, kCellDescriptorBytes);
      EncodeCellDescriptor(header, record, cell, segments.OffsetInSegment(at), to);
      slices_[size_t{2} * part] = {to.data(), to.size()};
      slices_[size_t{2} * part + 1] = {parts_[part].data,
                                       size_t{parts_[part].blocks} * kBlockBytes};
      AddWrite(part, at);
    }
  }
  SP_CHECK(part == taken_);
}

void BatchCells::AddWrite(uint32_t part, uint64_t offset_bytes) {
  const bool is_adjacent =
      part > 0 && parts_[part - 1].blocks == kCellBlocks &&
      parts_[part - 1].location + kCellBytes / kLocationUnitBytes == parts_[part].location;
  if (is_adjacent) {
    Write& write = writes_[write_count_ - 1];
    write.slices = {write.slices.data(), write.slices.size() + 2};
    return;
  }
  Write& write = writes_[write_count_++];
  write.offset_bytes = offset_bytes;
  write.slices = std::span(slices_).subspan(size_t{2} * part, 2);
}

uint64_t BatchCells::Queue(env::Device& device) {
  for (uint32_t i = 0; i < write_count(); ++i) device.Queue(&writes_[i]);
  return uint64_t{taken_} * kCellDescriptorBytes + uint64_t{blocks()} * kBlockBytes;
}

}  // namespace storpool::chunkstore
