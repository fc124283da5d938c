// The parts of a batch's payload that may go to cells, and the device writes of those that do
// (design 4.22).
//
// Invariants: a part without a cell stays in the batch, and so do the parts behind it. Nothing is
// allocated after construction.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "lib/base/buffer.h"
#include "lib/chunkstore/format/format.h"
#include "lib/chunkstore/state/segment_table.h"
#include "lib/env/device.h"

namespace storpool::chunkstore {

class BatchCells {
 public:
  struct Part {
    uint8_t* place = nullptr;  // its CellPlace in the batch's descriptor
    uint8_t* data = nullptr;
    uint32_t first_block = 0;  // of the batch's whole payload
    uint32_t blocks = 0;
    uint64_t location = 0;
  };

  // Each write ends with a call of `batch`'s OnDone.
  BatchCells(BufferPool& pool, env::DeviceIo& batch);

  void Reset() { offered_ = taken_ = 0; }
  void Offer(const Part& part);
  uint32_t offered() const { return offered_; }
  // Gives the parts cells as far as there are any. Their blocks are then held; it stops when
  // `held_segments_max` segments of cells have such blocks.
  void Take(SegmentTable& segments, bool may_open_segment, uint32_t held_segments_max);
  std::span<const Part> taken() const { return std::span(parts_).first(taken_); }
  uint32_t blocks() const;

  // For the sealed batch. Adjacent cells are one write.
  void PrepareWrites(const SegmentTable& segments, const BatchHeader& header,
                     std::span<const uint8_t> descriptor);
  uint32_t write_count() const { return taken_ == 0 ? 0 : write_count_; }
  // Returns their bytes.
  uint64_t Queue(env::Device& device);

 private:
  struct Write : env::DeviceIo {
    void OnDone(const absl::Status& status) override { batch->OnDone(status); }
    env::DeviceIo* batch = nullptr;
  };

  void AddWrite(uint32_t part, uint64_t offset_bytes);

  Buffer descriptors_;
  std::array<Part, kBatchCellsMax> parts_;
  std::array<Write, kBatchCellsMax> writes_;
  std::array<env::IoSlice, size_t{2} * kBatchCellsMax> slices_;
  uint32_t offered_ = 0;
  uint32_t taken_ = 0;
  uint32_t write_count_ = 0;
};

}  // namespace storpool::chunkstore
