#include "lib/chunkstore/stream_writer.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"

namespace storpool::chunkstore {
namespace {

constexpr size_t kPartsMax = 500;  // of one vectored write, below the system's 1024
constexpr uint32_t kPaddingBytesMax = 4096;

}  // namespace

Batch::Batch(BufferPool& pool, StreamWriter* stream, uint32_t slot_number)
    : slot(slot_number),
      owner(stream),
      memory(pool.Allocate(StreamWriter::kHeaderRoom + kDescriptorBytesMax)),
      writer(memory.span().subspan(StreamWriter::kHeaderRoom)),
      cells(pool, *this) {
  op = Op::kWrite;
  durable = true;
  // Now, not when a batch that is seldom needed grows on the path of a write.
  parts.reserve(kPartsMax);
  slice_list.reserve(kPartsMax + 1 + kBatchCellsMax);
}

void Batch::OnDone(const absl::Status& status) { owner->OnBatchDone(*this, status); }

bool Batch::HasRoom(uint32_t record_bytes, uint32_t blocks, uint32_t blocks_max) const {
  return writer.HasRoom(record_bytes + kPaddingBytesMax) && payload_blocks + blocks <= blocks_max &&
         parts.size() < kPartsMax && writer.records() < UINT16_MAX - 2;
}

std::span<const uint8_t> Batch::descriptor() const {
  return memory.span().subspan(StreamWriter::kHeaderRoom, header.descriptor_bytes);
}

const uint8_t* Batch::PayloadBlock(uint32_t block) const {
  if (block >= payload_blocks) return nullptr;
  auto part = std::upper_bound(parts.begin(), parts.end(), block,
                               [](uint32_t b, const Part& p) { return b < p.first_block; });
  --part;
  return part->data.data() + size_t{block - part->first_block} * kBlockBytes;
}

const uint8_t* Batch::FindBlock(uint64_t location) const {
  for (const BatchCells::Part& cell : cells.taken()) {
    const uint64_t block = (location - cell.location) / kUnitsPerBlock;
    if (block < cell.blocks) return cell.data + block * kBlockBytes;
  }
  uint64_t block = (location - payload_location) / kUnitsPerBlock;  // It wraps around.
  if (block >= header.payload_blocks) return nullptr;
  for (const BatchCells::Part& cell : cells.taken()) {
    if (block >= cell.first_block) block += cell.blocks;
  }
  return PayloadBlock(static_cast<uint32_t>(block));
}

void Batch::OfferToCell(uint8_t* place, uint32_t first, uint32_t count) {
  const Part& part = parts.back();
  cells.Offer(
      {place, part.data.data() + size_t{first} * kBlockBytes, part.first_block + first, count});
}

void Batch::AddPayload(Buffer data) {
  SP_CHECK(data.size() % kBlockBytes == 0 && !data.empty());
  const auto blocks = static_cast<uint32_t>(data.size() / kBlockBytes);
  parts.push_back({payload_blocks, std::move(data)});
  payload_blocks += blocks;
}

StreamWriter::StreamWriter(StreamId stream, const Superblock& superblock, SegmentTable& segments,
                           env::Device& device, BufferPool& pool, StreamHost& host)
    : stream_(stream),
      superblock_(superblock),
      segments_(segments),
      device_(device),
      pool_(pool),
      host_(host) {}

void StreamWriter::Begin(BatchName last) {
  last_ = last;
  durable_number_ = last.number;
}

Batch* StreamWriter::NewBatch() {
  if (spare_.empty()) {
    batches_.push_back(
        std::make_unique<Batch>(pool_, this, static_cast<uint32_t>(batches_.size())));
    spare_.push_back(batches_.back().get());
  }
  Batch* batch = spare_.back();
  spare_.pop_back();
  batch->writer.Reset();
  batch->parts.clear();
  batch->cells.Reset();
  batch->payload_blocks = 0;
  batch->last_position = 0;
  batch->drain_first = batch->forced = batch->ends_segment = batch->sealed = false;
  return batch;
}

Batch& StreamWriter::OpenFor(uint32_t record_bytes, uint32_t blocks) {
  if (!has_unsealed() || !queue_.back()->HasRoom(record_bytes, blocks, blocks_max_)) {
    queue_.push_back(NewBatch());
  }
  Batch& batch = *queue_.back();
  SP_CHECK(batch.HasRoom(record_bytes, blocks, blocks_max_));
  return batch;
}

uint32_t StreamWriter::FitSegment(uint32_t record_bytes, uint32_t blocks) {
  if (segment_ == kNoSegment) return blocks;
  const uint32_t sector_bytes = superblock_.sector_bytes;
  uint64_t end = offset_;
  for (size_t i = sealed_; i < queue_.size(); ++i) {
    const uint32_t bytes = BytesOf(*queue_[i]);
    if (end + bytes > superblock_.segment_bytes) end = sector_bytes;  // of the next one
    end += bytes;
  }
  end += RoundUp(record_bytes, sector_bytes) + sector_bytes;  // at most, of a descriptor
  if (end + kBlockBytes <= superblock_.segment_bytes) {
    return std::min(blocks, static_cast<uint32_t>((superblock_.segment_bytes - end) / kBlockBytes));
  }
  if (has_unsealed() && queue_.back()->payload_blocks > 0) queue_.push_back(NewBatch());
  return blocks;
}

uint32_t StreamWriter::BytesOf(const Batch& batch) const {
  return static_cast<uint32_t>(RoundUp(batch.writer.bytes(), superblock_.sector_bytes)) +
         (batch.payload_blocks - batch.cells.blocks()) * kBlockBytes;
}

void StreamWriter::PokeBut(size_t last) {
  while (!failed_ && unsealed() > last) {
    Batch& batch = *queue_[sealed_];
    if (sealed_ >= UnderWayMaxWith(batch)) return;
    if (sealed_ > 0 && (batch.drain_first || IsWorthFilling(batch))) return;
    if (!Seal(batch)) return;
  }
}

// Small writes that wait fill the next batch. Large ones are a batch each, so two at a time would
// bound them by the time of a flush rather than by the drive's speed.
uint32_t StreamWriter::UnderWayMaxWith(const Batch& batch) const {
  return stream_ == StreamId::kLog && batch.payload_blocks > kBatchBlocksMax / 2 ? 4 : 2;
}

// Each batch costs a flush. One that is not much larger than the one under way would mostly wait
// for that anyway, and leave those who come a moment later to wait for both. A few writes do not
// wait for each other, and large ones keep the drive busy only side by side.
bool StreamWriter::IsWorthFilling(const Batch& batch) const {
  const uint32_t under_way = queue_.front()->payload_blocks;
  const bool is_of_many_small = under_way > 4 && under_way <= 32;
  return stream_ == StreamId::kLog && unsealed() == 1 &&
         batch.payload_blocks < (is_of_many_small ? 2 * under_way : under_way);
}

void StreamWriter::DropUnsealed() {
  for (; has_unsealed(); queue_.pop_back()) spare_.push_back(queue_.back());
}

void StreamWriter::CloseSegment() {
  if (segment_ == kNoSegment) return;
  segments_.Close(segment_);
  previous_segment_ = std::exchange(segment_, kNoSegment);
}

// A store that was made for smaller sectors than its device has now: a record that says nothing
// makes the batch end with a sector of the device, so that the next one cannot tear it.
uint32_t StreamWriter::PaddingOf(const Batch& batch) const {
  const uint32_t sector_bytes = device_.info().sector_bytes;
  if ((offset_ + BytesOf(batch)) % sector_bytes == 0) return 0;
  const uint32_t end = offset_ + batch.writer.bytes();
  return static_cast<uint32_t>(RoundUp(end, sector_bytes)) - end;
}

bool StreamWriter::Seal(Batch& batch) {
  if (!host_.MaySeal(batch)) return false;
  host_.BeforeSeal(batch);
  const uint32_t bytes = BytesOf(batch);  // padding always fits, since segments end with a sector
  if (segment_ != kNoSegment && bytes > superblock_.segment_bytes - offset_) CloseSegment();
  bool first = false;
  if (segment_ == kNoSegment) {
    const std::optional<uint32_t> taken = host_.TakeSegment(batch);
    if (!taken) return false;
    segment_ = *taken;
    offset_ = superblock_.sector_bytes;
    first = true;
    SP_CHECK(bytes <= superblock_.segment_bytes - offset_);
  }
  if (const uint32_t padding = PaddingOf(batch); padding > 0) {
    batch.writer.Add(RecordKind::kPadding, padding - sizeof(RecordHeader));
  }
  if (batch.cells.offered() > 0) host_.TakeCells(batch);
  const BatchName before = last_;
  FillHeader(batch);
  if (first) {
    SegmentHeader header;
    header.stream = static_cast<uint8_t>(stream_);
    header.store = superblock_.store;
    header.incarnation = superblock_.incarnation;
    header.segment_sequence = segments_[segment_].sequence;
    header.before = before;
    header.previous = previous_segment_ + 1;
    SealSegmentHeader(&header);
    uint8_t* at = batch.memory.data() + kHeaderRoom - superblock_.sector_bytes;
    std::memset(at, 0, superblock_.sector_bytes);
    std::memcpy(at, &header, sizeof header);
  }
  batch.sealed = true;
  ++sealed_;
  host_.OnSealed(batch);
  Submit(batch, first);
  if (batch.ends_segment) LeaveSegment();
  return true;
}

void StreamWriter::FillHeader(Batch& batch) {
  BatchHeader& h = batch.header;
  h = BatchHeader();
  h.store = superblock_.store;
  h.incarnation = superblock_.incarnation;
  h.number = last_.number + 1;
  h.before_crc = last_.crc;
  h.stream = static_cast<uint8_t>(stream_);
  h.ends_segment = batch.ends_segment ? 1 : 0;
  h.record_count = batch.writer.records();
  h.descriptor_bytes = batch.writer.bytes();
  h.payload_blocks = batch.payload_blocks - batch.cells.blocks();
  h.cells = static_cast<uint32_t>(batch.cells.taken().size());
  h.first_sequence = host_.TakeSequences(std::max<uint32_t>(h.record_count, 1));
  h.mark = durable_number_;
  h.segment_sequence = segments_[segment_].sequence;
  h.offset_bytes = offset_;
  uint8_t* descriptor = batch.memory.data() + kHeaderRoom;
  const uint64_t padded = RoundUp(h.descriptor_bytes, superblock_.sector_bytes);
  std::memcpy(descriptor, &h, sizeof h);
  std::memset(descriptor + h.descriptor_bytes, 0, padded - h.descriptor_bytes);
  h.crc = SealDescriptor({descriptor, h.descriptor_bytes});
  last_ = {h.number, h.crc, 0};
  batch.payload_location = (segments_.OffsetOf(segment_) + offset_ + padded) / kLocationUnitBytes;
  last_payload_location_ = batch.payload_location;
}

void StreamWriter::Submit(Batch& batch, bool first_in_segment) {
  const uint32_t bytes = BytesOf(batch);
  const uint64_t padded = RoundUp(batch.header.descriptor_bytes, superblock_.sector_bytes);
  const uint32_t extra = first_in_segment ? superblock_.sector_bytes : 0;
  batch.slice_list.clear();
  batch.slice_list.push_back({batch.memory.data() + kHeaderRoom - extra, padded + extra});
  AddPayloadSlices(batch);
  batch.slices = batch.slice_list;
  batch.offset_bytes = segments_.OffsetOf(segment_) + offset_ - extra;
  offset_ += bytes;
  if (batch.header.cells > 0)
    batch.cells.PrepareWrites(segments_, batch.header, batch.descriptor());
  batch.writes_left = 1 + batch.cells.write_count();
  bytes_written_ += bytes + extra + batch.cells.Queue(device_);
  device_.Queue(&batch);
}

// Without what goes to cells.
void StreamWriter::AddPayloadSlices(Batch& batch) {
  std::span<const BatchCells::Part> cells = batch.cells.taken();
  for (const Batch::Part& part : batch.parts) {
    uint8_t* from = part.data.data();
    const auto add_until = [&](const uint8_t* end) {
      if (end > from) batch.slice_list.push_back({from, static_cast<size_t>(end - from)});
    };
    const size_t end_block = part.first_block + part.data.size() / kBlockBytes;
    for (; !cells.empty() && cells.front().first_block < end_block; cells = cells.subspan(1)) {
      add_until(cells.front().data);
      from = cells.front().data + size_t{cells.front().blocks} * kBlockBytes;
    }
    add_until(part.data.data() + part.data.size());
  }
}

void StreamWriter::OnBatchDone(Batch& batch, const absl::Status& status) {
  --batch.writes_left;
  if (failed_ || !status.ok()) {
    failed_ = true;
    host_.OnDeviceFailed(status);
    return;
  }
  while (!failed_ && sealed_ > 0 && queue_.front()->writes_left == 0) {
    Batch* front = queue_.front();
    queue_.erase(queue_.begin());
    --sealed_;
    durable_number_ = front->header.number;
    host_.OnBatchDurable(*front);
    front->parts.clear();
    spare_.push_back(front);
  }
}

bool StreamWriter::has_device_requests() const {
  return std::ranges::any_of(queue_, [](const Batch* b) { return b->writes_left > 0; });
}

StreamPosition StreamWriter::position() const {
  StreamPosition position;
  position.last = last_;
  if (segment_ != kNoSegment) {
    position.segment = segment_;
    position.segment_sequence = segments_[segment_].sequence;
    position.offset_bytes = offset_;
  }
  return position;
}

const uint8_t* StreamWriter::FindUnderWay(uint64_t location) const {
  for (uint32_t i = 0; i < sealed_; ++i) {
    if (const uint8_t* block = queue_[i]->FindBlock(location)) return block;
  }
  return nullptr;
}

const uint8_t* StreamWriter::FindUnsealed(uint64_t memory_location) const {
  const uint64_t slot = (memory_location & ~kMemoryLocation) >> 16;
  SP_CHECK(slot < batches_.size());
  return batches_[slot]->PayloadBlock(memory_location & 0xffff);
}

}  // namespace storpool::chunkstore
