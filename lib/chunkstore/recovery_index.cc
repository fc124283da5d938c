// The second half of recovery: what the root names, which segments are free, and replay.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/contents.h"
#include "lib/chunkstore/recovery.h"

namespace storpool::chunkstore {
namespace {

absl::Status CheckpointDamage() { return IndexDamage("a batch of its checkpoint is not valid"); }

// What only a checkpoint may say is not believed of the log.
bool IsOfContents(RecordKind kind) {
  return (kind >= RecordKind::kRun && kind <= RecordKind::kHandedOver) ||
         kind == RecordKind::kUncertain || kind == RecordKind::kCells;
}

// A record of the log, and each row of the backlog, is looked for in tables that are too large for
// the processor's cache.
uint64_t StepsToRestore(const Record& record) {
  constexpr uint64_t kStepsOfASearch = 16;
  return kStepsOfASearch * (1 + record.backlog.size()) + 2 * record.chunks.size();
}

}  // namespace

Task Recovery::LoadAllHeaders() {
  for (uint32_t i = 0; i < core_.segments.size(); ++i) {
    SP_RETURN_CO(co_await LoadHeader(i));
    Report(0, 35, i, core_.segments.size());
  }
  co_return absl::OkStatus();
}

// Both copies are read, so that the loss of either is noticed.
Task Recovery::WalkIndex() {
  const CheckpointRoot& root = core_.superblock.root;
  core_.next_sequence = root.sequence;
  core_.segments.RaiseSequence(root.segment_sequence);
  // Format 1 says nothing of where its streams go on.
  if (changes_format_) SP_RETURN_CO(co_await LoadAllHeaders());
  if (root.index_batches == 0) {
    for (uint32_t i = 0; i < kAnnouncedMin && !changes_format_; ++i) announced_.push_back(i);
    co_return absl::OkStatus();
  }
  SP_RETURN_CO(co_await TryContents(ContentsOf(root), &core_.contents_segments));
  SP_RETURN_CO(co_await TryContents(core_.superblock.extension.copy, &core_.copy_segments));
  if (!index_.batches.empty()) co_return absl::OkStatus();
  if (!salvages_) co_return CheckpointDamage();
  co_return co_await FindOlderContents();
}

// The first intact copy becomes `index_`.
Task Recovery::TryContents(ContentsPlace place, std::vector<uint32_t>* held) {
  if (place.batches == 0) co_return absl::OkStatus();
  const uint64_t kept_before = kept_bytes_;
  Walk walk;
  const absl::Status walked = co_await WalkContents(place, &walk);
  if (!walked.ok() || !index_.batches.empty()) kept_bytes_ = kept_before;
  if (absl::IsDataLoss(walked)) {
    const uint64_t at = DeviceOffset(place.first_segment, FirstOffsetOf(core_.superblock, place));
    core_.repairs.checkpoints.push_back(at);
    core_.Log(env::LogLevel::kWarning, absl::StrCat("the checkpoint at byte ", at, " is damaged"));
    co_return absl::OkStatus();
  }
  SP_RETURN_CO(walked);
  for (const Accepted& batch : walk.batches) core_.HoldForContents(*held, batch.segment);
  if (index_.batches.empty()) index_ = std::move(walk);
  co_return absl::OkStatus();
}

Task Recovery::WalkContents(ContentsPlace place, Walk* walk) {
  for (uint32_t i = place.last_segment; !headers_.contains(place.first_segment);
       i = HeaderOf(i).previous - 1) {
    if (i >= core_.segments.size() || headers_.contains(i)) co_return CheckpointDamage();
    SP_RETURN_CO(co_await LoadHeader(i));
  }
  if (HeaderOf(place.first_segment).magic == 0) co_return CheckpointDamage();
  walk->stream = StreamId::kIndex;
  walk->at.last = place.before.last;
  uint32_t segment = place.first_segment;
  uint32_t offset = FirstOffsetOf(core_.superblock, place);
  if (offset % core_.superblock.sector_bytes != 0) co_return CheckpointDamage();
  for (uint64_t i = 0; i < place.batches; ++i) {
    bool accepted = false;
    SP_RETURN_CO(co_await TryBatch(walk, segment, offset, &accepted));
    const uint64_t by = core_.superblock.root.incarnation;
    for (const uint32_t next :
         accepted ? std::vector<uint32_t>() : Continuations(*walk, by, by - 1)) {
      if (accepted || HeaderOf(next).incarnation != by) continue;
      SP_RETURN_CO(co_await TryBatch(walk, next, core_.superblock.sector_bytes, &accepted));
    }
    if (!accepted) co_return CheckpointDamage();
    segment = walk->at.segment;
    offset = walk->at.offset_bytes;
    Report(core_.is_current() ? 0 : 35, core_.is_current() ? 15 : 45, i, place.batches);
  }
  co_return walk->at.last == place.last ? absl::OkStatus() : CheckpointDamage();
}

Task Recovery::Visit(const Accepted& batch, RecordVisitor visit) {
  const BatchHeader& h = batch.header;
  const uint64_t at = DeviceOffset(batch.segment, h.offset_bytes);
  const uint64_t padded = RoundUp(h.descriptor_bytes, core_.superblock.sector_bytes);
  std::span<const uint8_t> descriptor = batch.bytes();
  if (descriptor.empty()) {
    SP_RETURN_CO(co_await window_.Load(at, padded, core_.segments.OffsetOf(batch.segment + 1)));
    descriptor = window_.At(at);
    BatchHeader again;
    SP_RETURN_CO(ParseBatchHeader(descriptor, &again));
    if (again.crc != h.crc) co_return absl::DataLossError("a batch changed between two reads");
  }
  uint64_t location = (at + padded) / kLocationUnitBytes;
  RecordReader reader(descriptor, h);
  Record record;
  while (reader.Next(&record)) {
    SP_RETURN_CO(visit(record, location));
    location += uint64_t{record.payload_blocks} * kUnitsPerBlock;
    // The index of a disk that changes its format is at work, and must not meet half a batch.
    if (!changes_format_) co_await core_.Pace(StepsToRestore(record));
  }
  co_return reader.status();
}

// In today's format the backlog takes all that is replayed, and is settled while the store serves.
Task Recovery::AfterBatch(const BatchHeader& batch) {
  if (!core_.is_current()) core_.Wake();
  while (!core_.is_current() && core_.ok() && !core_.index.backlog().empty())
    co_await core_.Progress();
  co_await core_.Pace(batch.descriptor_bytes / 16);
  co_return core_.failure;
}

// Of the checkpoints before the last one of format 1 only the pages count.
Task Recovery::ApplyIndex() {
  const CheckpointRoot& root = core_.superblock.root;
  bool only_pages = false;
  const auto apply = [&](const Record& record, uint64_t location) {
    if (only_pages && record.kind != RecordKind::kPage) return absl::OkStatus();
    if (!core_.is_current() && IsOfContents(record.kind)) return CheckpointDamage();
    if (record.kind == RecordKind::kAnnounced) {
      announced_.assign(record.announced_segments.begin(), record.announced_segments.end());
      const auto is_outside = [this](uint32_t i) { return i >= core_.segments.size(); };
      if (std::ranges::any_of(announced_, is_outside)) return CheckpointDamage();
    }
    return Restore(core_, record, location);
  };
  for (uint64_t i = 0; !index_.batches.empty(); ++i, index_.batches.pop_front()) {
    const Accepted& batch = index_.batches.front();
    only_pages = !core_.is_current() && i < root.state_batch;
    SP_RETURN_CO(co_await Visit(batch, apply));
    SP_RETURN_CO(co_await AfterBatch(batch.header));
    kept_bytes_ -= batch.descriptor.size() * sizeof(uint64_t);
    Report(core_.is_current() ? 15 : 50, core_.is_current() ? 20 : 85, i, root.index_batches);
  }
  co_return absl::OkStatus();
}

void Recovery::RestoreFromHeader(uint32_t segment) {
  const SegmentHeader& h = HeaderOf(segment);
  StreamId stream = h.magic == 0 ? StreamId::kLog : static_cast<StreamId>(h.stream);
  if (stream == StreamId::kIndex) stream = StreamId::kLog;  // of an older root: empty like any
  if (std::ranges::count(core_.contents_segments, segment) > 0 ||
      std::ranges::count(core_.copy_segments, segment) > 0) {
    stream = StreamId::kIndex;
  }
  core_.segments.Restore(segment, stream, h.magic == 0 ? 0 : h.segment_sequence);
}

void Recovery::Pin(uint32_t segment) {
  if (segment < core_.segments.size() && pinned_.insert(segment).second) RestoreFromHeader(segment);
}

// A program of format 1 may come to this disk again until it is changed: it replays survivors, too.
Task Recovery::ListSurelyFreeSegments() {
  const CheckpointRoot& root = core_.superblock.root;
  SegmentTable& segments = core_.segments;
  const auto note_used = [&](const Record& record, uint64_t) {
    if (record.kind != RecordKind::kSegmentUse) return absl::OkStatus();
    for (uint64_t i = 0, segment = record.segment_use.first_segment;
         i < record.segment_use.segments && segment < segments.size(); ++i, ++segment) {
      if ((record.use_bits[i / 64] >> i % 64 & 1) == 0) continue;
      RestoreFromHeader(static_cast<uint32_t>(segment));
    }
    return absl::OkStatus();
  };
  for (size_t i = root.state_batch; i < index_.batches.size(); ++i) {
    SP_RETURN_CO(co_await Visit(index_.batches[i], note_used));
  }
  for (const StreamId stream : {StreamId::kLog, StreamId::kSurvivors1, StreamId::kSurvivors2}) {
    Pin(StartOf(stream).at.segment);
  }
  for (const uint32_t segment : core_.contents_segments) Pin(segment);
  for (const Accepted& batch : log_.batches) Pin(batch.segment);
  for (const auto& [segment, h] : headers_) {
    const auto stream = static_cast<StreamId>(h.stream);
    const bool of_survivors = stream == StreamId::kSurvivors1 || stream == StreamId::kSurvivors2;
    if (of_survivors && h.segment_sequence > root.segment_sequence) Pin(segment);
  }
  co_return co_await ListFree({});
}

// Closed is what the root refers to, where its log stood, and what an accepted batch was written to
// since; it becomes free by the next checkpoint at the earliest. All else is free: the root and the
// replay behind it need nothing of it (4.10). A store that died at work with its last segments in
// use finds here those that its last checkpoint freed.
Task Recovery::ListFreeSegments() {
  SegmentTable& segments = core_.segments;
  Pin(StartOf(StreamId::kLog).at.segment);
  for (const uint32_t segment : core_.copy_segments) Pin(segment);
  for (const uint32_t segment : core_.contents_segments) Pin(segment);
  for (const Accepted& batch : log_.batches) Pin(batch.segment);
  SP_RETURN_CO(co_await PinCells());
  const auto judge = [&](uint32_t i) {
    const SegmentTable::State state = segments[i].state;
    if (segments.LiveBlocks(i) > 0) {
      if (state == SegmentTable::State::kFree) RestoreFromHeader(i);
    } else if (state == SegmentTable::State::kClosed && !pinned_.contains(i)) {
      segments.RestoreAsFree(i);
    }
  };
  SP_RETURN_CO(co_await ForEachSegment(judge));
  co_return co_await ListFree(announced_);
}

Task Recovery::PinCells() {
  const auto pin = [this](const Record& record, uint64_t) {
    for (const CellPlace& cell : record.cells) {
      if (!core_.segments.IsOfCell(cell.location))
        return absl::DataLossError("a record names a place that is no cell");
      core_.segments.RestoreUseOf(cell);
      pinned_.insert(core_.segments.SegmentOf(cell.location));
    }
    return absl::OkStatus();
  };
  for (const Accepted& batch : log_.batches) {
    if (batch.header.cells > 0) SP_RETURN_CO(co_await Visit(batch, pin));
  }
  co_return absl::OkStatus();
}

Task Recovery::ListFree(std::span<const uint32_t> announced) {
  core_.segments.BeginFreeList(announced);
  const auto list = [this](uint32_t segment) { core_.segments.ListIfFree(segment); };
  co_return co_await ForEachSegment(list);
}

Task Recovery::ListUsedSegments() {
  core_.segments.EndRestore();
  const auto list = [this](uint32_t segment) { core_.segments.ListIfUsed(segment); };
  co_return co_await ForEachSegment(list);
}

// While a disk of format 1 is changed its index is being written, which must not meet half a list.
Task Recovery::ForEachSegment(absl::FunctionRef<void(uint32_t)> visit) {
  constexpr uint32_t kSegmentsAtOnce = 4096;
  for (uint32_t segment = 0; segment < core_.segments.size();) {
    visit(segment++);
    if (segment % kSegmentsAtOnce == 0 && !changes_format_) {
      co_await core_.Pace(kSegmentsAtOnce / 16);
    }
  }
  co_return core_.failure;
}

Task Recovery::ApplyLog(LogAmount* replayed) {
  const auto apply = [&](const Record& record, uint64_t location) {
    replayed->Add(record);
    if (IsOfContents(record.kind)) return absl::DataLossError("a record of the log is misplaced");
    if (IsInOlderCheckpoint(record)) return absl::OkStatus();
    return Restore(core_, record, location);
  };
  const size_t batches = log_.batches.size();
  for (; !log_.batches.empty(); log_.batches.pop_front()) {
    const BatchHeader& h = log_.batches.front().header;
    if (h.stream != static_cast<uint8_t>(StreamId::kLog)) {
      SP_RETURN_CO(co_await ApplySurvivors(log_.batches.front()));
      continue;
    }
    core_.next_sequence =
        std::max(core_.next_sequence, h.first_sequence + std::max<uint64_t>(h.record_count, 1));
    replayed->Add(h);
    SP_RETURN_CO(co_await Visit(log_.batches.front(), apply));
    SP_RETURN_CO(co_await AfterBatch(h));
    Report(85, 95, batches - log_.batches.size(), batches);
  }
  co_return absl::OkStatus();
}

BatchName Recovery::EndOf(StreamId stream) const {
  const CheckpointRoot& root = core_.superblock.root;
  if (stream == StreamId::kLog) return log_.at.last;
  return stream == StreamId::kIndex ? root.index_last : root.streams[static_cast<int>(stream)].last;
}

}  // namespace storpool::chunkstore
