#include "lib/chunkstore/recovery.h"

#include <algorithm>
#include <cstring>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

// Of a batch of the log, as far as it is in the batch. Adds the cells that have the rest.
bool IsPayloadIntact(std::span<const uint8_t> descriptor, const BatchHeader& header,
                     std::span<const uint8_t> payload, std::vector<CellPlace>* cells) {
  RecordReader reader(descriptor, header);
  for (Record record; reader.Next(&record);) {
    if (record.data_blocks() > 0 && record.kind != RecordKind::kEntry) return false;
    cells->insert(cells->end(), record.cells.begin(), record.cells.end());
    const EntryRecord& e = record.entry;
    for (uint32_t n = 0; n < record.payload_blocks; ++n, payload = payload.subspan(kBlockBytes)) {
      const uint32_t i = record.BlockInBatch(n);
      const uint32_t seed = ChecksumSeed(LineageId(e.lineage), ChunkIndex(e.chunk),
                                         e.first_block + i, Version::FromRaw(e.version));
      if ((Crc32c(payload.first(kBlockBytes)) ^ seed) != record.checksums[i]) return false;
    }
  }
  return reader.status().ok();
}

}  // namespace

void Recovery::Report(uint32_t from, uint32_t to, uint64_t done, uint64_t of) const {
  if (percent_ == nullptr || of == 0) return;
  const auto percent = static_cast<uint32_t>(from + (to - from) * std::min(done, of) / of);
  *percent_ = std::max(*percent_, percent);
}

const Recovery::Header& Recovery::HeaderOf(uint32_t segment) const {
  static const Header kNone{{.magic = 0, .before = {}}};
  const auto it = headers_.find(segment);
  return it == headers_.end() ? kNone : it->second;
}

Task Recovery::LoadHeader(uint32_t segment) {
  if (segment >= core_.segments.size() || headers_.contains(segment)) co_return absl::OkStatus();
  const uint32_t sector = core_.superblock.sector_bytes;
  Buffer memory = core_.pool.Allocate(size_t{2} * sector);
  Header header;
  SP_RETURN_CO(co_await ReadHeader(segment, memory.span(), &header.readable));
  SegmentHeader& h = header;
  std::memcpy(&h, memory.data(), sizeof h);
  if (IsValid(h, core_.superblock.store)) {
    core_.segments.RaiseSequence(h.segment_sequence);
    followers_.emplace(h.before.number, segment);
  } else {
    h = HeaderOfFirstBatch(memory.span().subspan(sector));
    if (salvages_) header.readable = false;  // a copy has zeroes where its source was unreadable
  }
  headers_[segment] = header;
  co_return absl::OkStatus();
}

Task Recovery::WalkLog() {
  const CheckpointRoot& root = core_.superblock.root;
  if (core_.repairs.replaced_checkpoint) RewindLog();
  SP_RETURN_CO(co_await LoadHeader(log_start_.segment));
  for (const uint32_t segment : announced_) SP_RETURN_CO(co_await LoadHeader(segment));
  const auto newer = std::ranges::count_if(headers_, [&](const auto& header) {
    return header.second.stream == static_cast<uint8_t>(StreamId::kLog) &&
           header.second.segment_sequence > root.segment_sequence;
  });
  log_ = StartOf(StreamId::kLog);
  uint64_t bytes = 0;
  for (bool went_on = true; went_on;) {
    SP_RETURN_CO(co_await Step(&log_, &went_on));
    if (went_on) bytes += BytesOf(log_.batches.back().header);
    Report(core_.is_current() ? 20 : 45, core_.is_current() ? 85 : 50, bytes,
           static_cast<uint64_t>(newer + 1) * core_.superblock.segment_bytes);
  }
  SP_RETURN_CO(co_await VerifyTail(&log_));
  SP_RETURN_CO(co_await LookForWitness(log_));
  if (damaged_) {
    if (!salvages_) SP_RETURN_CO(co_await DropTornBatches(&log_));
    const StreamPosition& end = log_.at;
    const uint64_t at =
        end.segment == kNoSegment ? 0 : core_.segments.OffsetOf(end.segment) + end.offset_bytes;
    core_.Log(env::LogLevel::kError,
              absl::StrCat("its log breaks off at byte ", at, ", behind batch ", end.last.number,
                           ", though more was durable"));
  }
  if (salvages_ && damaged_) SP_RETURN_CO(co_await SalvageLog());
  if (core_.repairs.replaced_checkpoint) SP_RETURN_CO(co_await AddSurvivors());
  co_return absl::OkStatus();
}

// The header and what stands behind it; each reads as zeroes where it cannot be read.
Task Recovery::ReadHeader(uint32_t segment, std::span<uint8_t> to, bool* readable) {
  const absl::Status both = co_await ReadDevice(core_.device, DeviceOffset(segment, 0), to);
  if (!absl::IsDataLoss(both)) co_return both;
  const uint32_t sector = core_.superblock.sector_bytes;
  for (const uint32_t at : {0u, sector}) {
    const std::span<uint8_t> part = to.subspan(at, sector);
    const absl::Status read = co_await ReadDevice(core_.device, DeviceOffset(segment, at), part);
    if (!read.ok() && !absl::IsDataLoss(read)) co_return read;
    if (read.ok()) continue;
    std::ranges::fill(part, 0);
    if (at == 0) *readable = false;
  }
  co_return absl::OkStatus();
}

// In place of a header that is not valid: good enough to look for witnesses behind it, no more.
SegmentHeader Recovery::HeaderOfFirstBatch(std::span<const uint8_t> bytes) const {
  SegmentHeader header;
  header.magic = 0;
  BatchHeader first;
  if (!LooksLikeBatch(bytes, &first) || first.store != core_.superblock.store) return header;
  header.stream = first.stream;
  header.segment_sequence = first.segment_sequence;
  return header;
}

Recovery::Walk Recovery::StartOf(StreamId stream) const {
  Walk walk;
  walk.stream = stream;
  walk.at = stream == StreamId::kLog ? log_start_
                                     : core_.superblock.root.streams[static_cast<int>(stream)];
  if (walk.at.segment >= core_.segments.size()) {
    walk.at.segment = kNoSegment;
    return walk;
  }
  const SegmentHeader& header = HeaderOf(walk.at.segment);
  if (header.magic == 0 || header.segment_sequence != walk.at.segment_sequence) {
    walk.at.segment = kNoSegment;
  } else {
    walk.segment_incarnation = header.incarnation;
  }
  return walk;
}

// Segments whose first batch says that it follows the walk's last one, highest incarnation first.
std::vector<uint32_t> Recovery::Continuations(const Walk& walk, uint64_t least,
                                              uint64_t above) const {
  std::vector<uint32_t> found;
  const uint64_t last = walk.at.last.number;
  for (auto it = followers_.lower_bound({last, 0}); it != followers_.end() && it->first == last;
       ++it) {
    const uint32_t i = it->second;
    const SegmentHeader& h = HeaderOf(i);
    if (h.stream != static_cast<uint8_t>(walk.stream) || !(h.before == walk.at.last) ||
        h.incarnation < least || h.incarnation <= above) {
      continue;
    }
    if (walk.at.segment != kNoSegment && h.segment_sequence <= walk.at.segment_sequence) continue;
    found.push_back(i);
  }
  std::sort(found.begin(), found.end(), [this](uint32_t a, uint32_t b) {
    const SegmentHeader& x = HeaderOf(a);
    const SegmentHeader& y = HeaderOf(b);
    return std::pair(x.incarnation, x.segment_sequence) >
           std::pair(y.incarnation, y.segment_sequence);
  });
  return found;
}

uint64_t Recovery::LeastIncarnationAfter(StreamId stream, const BatchName& last) const {
  uint64_t least = 0;
  // Behind a root nothing of an incarnation before it can come: it recovered its streams itself.
  const CheckpointRoot& root = core_.superblock.root;
  if (last == root.streams[static_cast<int>(stream)].last) least = root.incarnation;
  for (const NamedEnd& end : named_ends_) {
    if (end.ends[static_cast<int>(stream)] == last) least = std::max(least, end.incarnation);
  }
  return least;
}

// Section 6, step 2: a later incarnation first, then the same segment, then a segment that follows.
Task Recovery::Step(Walk* walk, bool* went_on) {
  *went_on = false;
  const uint64_t least = LeastIncarnationAfter(walk->stream, walk->at.last);
  const bool in_place = walk->at.segment != kNoSegment && walk->segment_incarnation >= least;
  const uint64_t here = walk->at.segment == kNoSegment ? 0 : walk->segment_incarnation;
  for (const uint32_t segment : Continuations(*walk, least, here)) {
    SP_RETURN_CO(co_await TryBatch(walk, segment, core_.superblock.sector_bytes, went_on));
    if (*went_on) co_return absl::OkStatus();
  }
  if (!in_place) co_return absl::OkStatus();
  SP_RETURN_CO(co_await TryBatch(walk, walk->at.segment, walk->at.offset_bytes, went_on));
  if (*went_on) co_return absl::OkStatus();
  for (const uint32_t segment : Continuations(*walk, std::max(least, here), here - 1)) {
    if (HeaderOf(segment).incarnation != here) continue;
    SP_RETURN_CO(co_await TryBatch(walk, segment, core_.superblock.sector_bytes, went_on));
    if (*went_on) co_return absl::OkStatus();
  }
  co_return absl::OkStatus();
}

Task Recovery::TryBatch(Walk* walk, uint32_t segment, uint32_t offset, bool* accepted) {
  const Superblock& super = core_.superblock;
  if (offset + super.sector_bytes > super.segment_bytes) co_return absl::OkStatus();
  const uint64_t at = DeviceOffset(segment, offset);
  const uint64_t limit = DeviceOffset(segment, 0) + super.segment_bytes;
  BatchHeader h;
  bool valid = false;
  SP_RETURN_CO(co_await LoadDescriptor(window_, super.sector_bytes, at, limit, &h, &valid));
  if (!valid) co_return absl::OkStatus();
  const SegmentHeader& home = HeaderOf(segment);
  const uint64_t bytes = BytesOf(h);
  if (h.store != super.store || h.stream != static_cast<uint8_t>(walk->stream) ||
      h.number != walk->at.last.number + 1 || h.before_crc != walk->at.last.crc ||
      h.incarnation != home.incarnation || h.segment_sequence != home.segment_sequence ||
      h.offset_bytes != offset || at + bytes > limit) {
    co_return absl::OkStatus();
  }
  if (h.incarnation != walk->segment_incarnation && walk->stream == StreamId::kLog) {
    RecordReader reader(window_.At(at), h);
    Record record;
    if (reader.Next(&record) && record.kind == RecordKind::kRecovered) {
      NamedEnd& end = named_ends_.emplace_back();
      end.incarnation = h.incarnation;
      std::copy(std::begin(record.recovered.ends), std::end(record.recovered.ends), end.ends);
    }
  }
  Accepted& batch = walk->batches.emplace_back(Accepted{h, segment, {}});
  if (kept_bytes_ + h.descriptor_bytes <= core_.budget_bytes / 4) {
    kept_bytes_ += h.descriptor_bytes;
    batch.descriptor.resize(h.descriptor_bytes / sizeof(uint64_t));
    std::memcpy(batch.descriptor.data(), window_.At(at).data(), h.descriptor_bytes);
  }
  walk->segment_incarnation = h.incarnation;
  walk->at = {{h.number, h.crc, 0}, h.segment_sequence, segment, OffsetBehind(h)};
  *accepted = true;
  co_await core_.Pace(h.descriptor_bytes / 64);  // One read may bring megabytes of descriptors.
  co_return absl::OkStatus();
}

void Recovery::TruncateTo(Walk* walk, size_t batches) {
  const Walk start = StartOf(walk->stream);
  walk->batches.resize(batches);
  if (batches == 0) {
    walk->at = start.at;
    return;
  }
  const BatchHeader& last = walk->batches.back().header;
  walk->at.last = {last.number, last.crc, 0};
  walk->at.segment = walk->batches.back().segment;
  walk->at.segment_sequence = last.segment_sequence;
  walk->at.offset_bytes = OffsetBehind(last);
}

uint64_t Recovery::BytesOf(const BatchHeader& batch) const {
  return RoundUp(batch.descriptor_bytes, core_.superblock.sector_bytes) +
         uint64_t{batch.payload_blocks} * kBlockBytes;
}

uint32_t Recovery::OffsetBehind(const BatchHeader& batch) const {
  if (batch.ends_segment != 0) return core_.superblock.segment_bytes;
  return static_cast<uint32_t>(batch.offset_bytes + BytesOf(batch));
}

// Step 3: batches that no mark covers are believed with their payload only.
Task Recovery::VerifyTail(Walk* walk) {
  uint64_t proven = core_.superblock.root.log_end;
  for (const Accepted& batch : walk->batches) proven = std::max(proven, batch.header.mark);
  for (size_t i = 0; i < walk->batches.size(); ++i) {
    if (walk->batches[i].header.number <= proven) continue;
    bool valid = false;
    SP_RETURN_CO(co_await VerifyPayload(walk->batches[i], &valid));
    if (!valid) {
      TruncateTo(walk, i);
      break;
    }
  }
  co_return absl::OkStatus();
}

// Marks prove nothing on a drive that ignores flushes: the batches just before the break may be
// torn. The search ends at a run of intact ones, so that older rot costs only its own blocks.
Task Recovery::DropTornBatches(Walk* walk) {
  constexpr size_t kIntactRun = 64;
  for (size_t i = walk->batches.size(); i-- > 0 && walk->batches.size() - i <= kIntactRun;) {
    const BatchHeader& batch = walk->batches[i].header;
    if (batch.number <= core_.superblock.root.log_end) break;
    if (batch.incarnation != walk->segment_incarnation) break;
    bool valid = false;
    SP_RETURN_CO(co_await VerifyPayload(walk->batches[i], &valid));
    if (!valid) TruncateTo(walk, i);
  }
  co_return absl::OkStatus();
}

Task Recovery::VerifyPayload(const Accepted& batch, bool* valid) {
  const BatchHeader& h = batch.header;
  const uint64_t at = DeviceOffset(batch.segment, h.offset_bytes);
  const uint64_t limit = DeviceOffset(batch.segment, 0) + core_.superblock.segment_bytes;
  const uint64_t padded = RoundUp(h.descriptor_bytes, core_.superblock.sector_bytes);
  const absl::Status read =
      co_await window_.Load(at, padded + h.payload_blocks * kBlockBytes, limit);
  *valid = false;
  if (absl::IsDataLoss(read)) co_return absl::OkStatus();
  SP_RETURN_CO(read);
  std::vector<CellPlace> cells;
  *valid = IsPayloadIntact(window_.At(at), h, window_.At(at).subspan(padded), &cells);
  for (size_t i = 0; *valid && i < cells.size(); ++i) {
    SP_RETURN_CO(co_await VerifyCell(h, cells[i], valid));
  }
  co_return absl::OkStatus();
}

// With its descriptor, which scrubs, cleaning and repairs rely on.
Task Recovery::VerifyCell(const BatchHeader& batch, CellPlace cell, bool* valid) {
  *valid = false;
  if (!core_.segments.IsOfCell(cell.location)) co_return absl::OkStatus();
  const uint64_t at = cell.location * kLocationUnitBytes;
  ScannedBatch found;
  SP_RETURN_CO(co_await LoadCell(core_, at - kCellDescriptorBytes, &found));
  if (found.descriptor.empty() ||
      found.order() != BatchOrder(batch.incarnation, batch.first_sequence))
    co_return absl::OkStatus();
  const Buffer payload = core_.pool.Allocate(size_t{kCellBlocks} * kBlockBytes);
  const absl::Status read = co_await ReadDevice(core_.device, at, payload.span());
  if (!read.ok()) co_return absl::IsDataLoss(read) ? absl::OkStatus() : read;
  std::vector<CellPlace> none;
  *valid = IsPayloadIntact(found.bytes(), found.header, payload.span(), &none);
  co_return absl::OkStatus();
}

// Step 4 (S4): only now, when no segment goes on from the last good batch, are marks compared.
Task Recovery::LookForWitness(const Walk& walk) {
  const uint64_t last = walk.at.last.number;
  if (core_.superblock.root.log_end > last) damaged_ = true;
  uint64_t sequence = 0;
  if (walk.at.segment != kNoSegment) {
    sequence = walk.at.segment_sequence;
    SP_RETURN_CO(co_await ScanForMark(walk.at.segment, walk.at.offset_bytes, sequence, last));
  }
  for (const auto& [i, h] : headers_) {
    if (damaged_) break;
    // Also where the header is not valid (magic 0): its rot hides all that the segment holds.
    if (h.stream != static_cast<uint8_t>(StreamId::kLog)) continue;
    // Nor is a segment passed by whose sequence nobody knows, since its begin cannot be read.
    if (h.segment_sequence <= sequence && (h.readable || h.segment_sequence != 0)) continue;
    SP_RETURN_CO(co_await ScanForMark(i, core_.superblock.sector_bytes, sequence + 1, last));
  }
  co_return absl::OkStatus();
}

// A batch of the log, in the segment as it was opened at `least` or later, that knows more than
// `above` to be durable.
Task Recovery::ScanForMark(uint32_t segment, uint32_t from, uint64_t least, uint64_t above) {
  const Superblock& super = core_.superblock;
  const uint64_t limit = DeviceOffset(segment, 0) + super.segment_bytes;
  for (uint32_t at = from; at + super.sector_bytes <= super.segment_bytes;
       at += super.sector_bytes) {
    const uint64_t offset = DeviceOffset(segment, at);
    const absl::Status read = co_await window_.Load(offset, super.sector_bytes, limit);
    if (absl::IsDataLoss(read)) continue;
    SP_RETURN_CO(read);
    BatchHeader h;
    if (!LooksLikeBatch(window_.At(offset), &h)) continue;
    const uint64_t sequence = HeaderOf(segment).segment_sequence;
    const bool fits = sequence == 0 ? h.segment_sequence >= least : h.segment_sequence == sequence;
    if (h.store != super.store || h.stream != static_cast<uint8_t>(StreamId::kLog) || !fits ||
        h.offset_bytes != at || h.mark <= above) {
      continue;
    }
    bool valid = false;
    SP_RETURN_CO(co_await LoadDescriptor(window_, super.sector_bytes, offset, limit, &h, &valid));
    if (!valid) continue;
    damaged_ = true;
    co_return absl::OkStatus();
  }
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
