#include "lib/chunkstore/survivors.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"

namespace storpool::chunkstore {
namespace {

// Smaller payloads are copied: a batch of them could otherwise keep hundreds of windows in memory.
constexpr size_t kSharedPayloadBytesMin = 256u << 10;

// Beside light load it works for at least this long, and then pauses three times as long as it has.
constexpr Duration kWorkMin = Duration::Millis(2);
constexpr Duration kPauseMax = Duration::Millis(200);

uint32_t BodyBytes(uint32_t blocks) {
  return static_cast<uint32_t>(sizeof(MovedRecord) + blocks * sizeof(MovedBlock));
}

// So many of the first blocks belong to the same range.
uint32_t CountOfOneRange(std::span<const MovedBlock> blocks) {
  const auto is_of_other = [&](const MovedBlock& b) {
    return b.block / kCellBlocks != blocks.front().block / kCellBlocks;
  };
  return static_cast<uint32_t>(std::ranges::find_if(blocks, is_of_other) - blocks.begin());
}

}  // namespace

Survivors::Survivors(StoreCore& core)
    : core_(core), pause_(core.reactor, [this] { OnPauseEnded(); }) {
  const uint32_t part = core.segments.segment_blocks() / 4;
  for (const StreamId stream : {StreamId::kSurvivors1, StreamId::kSurvivors2}) {
    core.writer(stream).set_blocks_max(std::min(part, kBatchBlocksMax));
  }
}

// Appends the blocks of a piece that are what the index says. Returns the others.
std::vector<uint32_t> Survivors::Move(StreamWriter& to, const LiveBlocks& live,
                                      const LivePiece& piece, const Buffer& payload,
                                      uint64_t sequence) {
  std::vector<uint32_t> damaged;
  for (uint32_t i = 0; i < piece.record.block_count;) {
    const uint32_t start = i;
    while (i < piece.record.block_count && live.IsIntact(piece, payload, i)) ++i;
    if (i == start) {
      damaged.push_back(i++);
      continue;
    }
    const Buffer intact =
        payload.Slice(size_t{start} * kBlockBytes, size_t{i - start} * kBlockBytes);
    i = start + Append(to, piece.record, &live.blocks[piece.first + start], intact,
                       {piece.LocationOf(start), sequence});
  }
  return damaged;
}

// Returns how many of the payload's blocks it has taken: those that fit the segment.
uint32_t Survivors::Append(StreamWriter& to, MovedRecord record, const MovedBlock* blocks,
                           const Buffer& payload, Origin origin) {
  auto offered = static_cast<uint32_t>(payload.size() / kBlockBytes);
  const bool may_fill_cell = core_.uses_cells && offered >= kCellBlocksMin;
  if (may_fill_cell) offered = std::min(CountOfOneRange({blocks, offered}), kCellBlocks);
  const uint32_t cell_bytes = may_fill_cell && offered >= kCellBlocksMin ? sizeof(CellPlace) : 0;
  const uint32_t count =
      to.FitSegment(DescriptorWriter::RecordBytes(BodyBytes(offered) + cell_bytes), offered);
  const bool fills_cell = cell_bytes > 0 && count == offered;
  record.block_count = count;
  const uint32_t body = BodyBytes(count) + (fills_cell ? cell_bytes : 0);
  Batch& batch = to.OpenFor(DescriptorWriter::RecordBytes(body), count);
  uint8_t* at = batch.writer.Add(RecordKind::kMoved, body);
  std::memcpy(at, &record, sizeof record);
  std::memcpy(at + sizeof record, blocks, count * sizeof(MovedBlock));
  const Buffer part = payload.Slice(0, size_t{count} * kBlockBytes);
  batch.AddPayload(part.size() < kSharedPayloadBytesMin ? core_.pool.Copy(part.span()) : part);
  if (fills_cell) batch.OfferToCell(at + BodyBytes(count), 0, count);
  OriginsOf(to.stream()).push_back(origin);
  return count;
}

// A damaged block is best left where it is, since the drive may yet read it. But each keeps a whole
// segment from being freed, and a disk without free segments cannot even take their repairs.
bool Survivors::MayLeaveDamage(const SegmentWalk& victim) {
  const SegmentTable& segments = core_.segments;
  std::erase_if(with_damage_, [&segments](const auto& one) {
    return segments[one.first].sequence != one.second || segments.LiveBlocks(one.first) == 0;
  });
  if (with_damage_.size() < core_.room().damaged_segments_max()) {
    with_damage_[victim.segment()] = victim.sequence();
  }
  return with_damage_.contains(victim.segment());
}

// It keeps its checksum, so it stays damaged, unless it was only still being written, or lay beside
// a bad sector.
Task Survivors::MoveDamaged(StreamWriter& to, const SegmentWalk& victim, const LivePiece& piece,
                            uint32_t i) {
  SP_RETURN_CO(co_await core_.AwaitSealedLog());
  const Buffer block = core_.pool.AllocateZeroed(kBlockBytes);
  const absl::Status read =
      co_await ReadDevice(core_.device, piece.LocationOf(i) * kLocationUnitBytes, block.span());
  if (!read.ok() && !absl::IsDataLoss(read)) co_return read;
  const LiveBlocks& live = victim.live();
  if (!live.IsIntact({piece.record, piece.first + i}, block, 0)) {
    ++core_.damage_found;
    core_.MeetDamage(piece.LocationOf(i));
  }
  Append(to, piece.record, &live.blocks[piece.first + i], block,
         {piece.LocationOf(i), victim.sequence()});
  co_return co_await SubmitFullBatches(to);
}

std::deque<Survivors::Origin>& Survivors::OriginsOf(StreamId stream) {
  return origins_[stream == StreamId::kSurvivors1 ? 0 : 1];
}

// A cell that has lost a few blocks may go to another cell, without the gaps.
bool Survivors::IsWorthJoining(const SegmentWalk& victim) const {
  const LiveBlocks& live = victim.live();
  const auto is_of_first_layer = [&](const LivePiece& piece) {
    return piece.record.layer == live.pieces.front().record.layer;
  };
  return core_.uses_cells && core_.segments[victim.segment()].has_cells && live.pieces.size() > 1 &&
         live.blocks.size() >= kCellBlocksMin &&
         std::ranges::all_of(live.pieces, is_of_first_layer);
}

// Moves nothing if a block is damaged.
Task Survivors::MoveJoined(StreamWriter& to, SegmentWalk& victim, bool* is_moved) {
  const LiveBlocks& live = victim.live();
  const Buffer joined = core_.pool.Allocate(live.blocks.size() * kBlockBytes);
  std::vector<Buffer> payloads;
  for (size_t i = 0; i < live.pieces.size();) {
    SP_RETURN_CO(co_await victim.Read(i, &payloads));
    for (const Buffer& payload : payloads) {
      const LivePiece& piece = live.pieces[i++];
      for (uint32_t block = 0; block < piece.record.block_count; ++block) {
        if (!live.IsIntact(piece, payload, block)) co_return absl::OkStatus();
      }
      std::memcpy(joined.data() + piece.first * kBlockBytes, payload.data(), payload.size());
    }
  }
  for (size_t first = 0; first < live.blocks.size();) {
    const Buffer rest = joined.Slice(first * kBlockBytes, joined.size() - first * kBlockBytes);
    first += Append(to, live.pieces.front().record, &live.blocks[first], rest, {});
  }
  *is_moved = true;
  co_return co_await SubmitFullBatches(to);
}

Task Survivors::MoveLive(StreamWriter& to, SegmentWalk& victim) {
  const LiveBlocks& live = victim.live();
  if (IsWorthJoining(victim)) {
    bool is_moved = false;
    SP_RETURN_CO(co_await MoveJoined(to, victim, &is_moved));
    if (is_moved) co_return absl::OkStatus();
  }
  std::vector<Buffer> payloads;
  for (size_t i = 0; i < live.pieces.size();) {
    SP_RETURN_CO(co_await victim.Read(i, &payloads));
    for (const Buffer& payload : payloads) {
      const LivePiece& piece = live.pieces[i++];
      const std::vector<uint32_t> damaged = Move(to, live, piece, payload, victim.sequence());
      if (damaged.empty() || MayLeaveDamage(victim)) continue;
      for (const uint32_t block : damaged)
        SP_RETURN_CO(co_await MoveDamaged(to, victim, piece, block));
    }
    SP_RETURN_CO(co_await SubmitFullBatches(to));
  }
  co_return absl::OkStatus();
}

Task Survivors::Rewrite(StreamId stream, const LiveBlocks& live, const Buffer& payload) {
  StreamWriter& to = core_.writer(stream);
  const LivePiece& whole = live.pieces.front();
  for (uint32_t first = 0; first < whole.record.block_count; first += to.blocks_max()) {
    LivePiece part{whole.record, whole.first + first};
    part.record.block_count = std::min(whole.record.block_count - first, to.blocks_max());
    Move(to, live, part,
         payload.Slice(size_t{first} * kBlockBytes, size_t{part.record.block_count} * kBlockBytes),
         /*sequence=*/0);
    SP_RETURN_CO(co_await SubmitFullBatches(to));
  }
  co_return co_await TellIndex();
}

Task Survivors::SubmitFullBatches(StreamWriter& to) {
  for (to.PokeFull(); core_.ok() && to.unsealed() > 1; to.PokeFull()) {
    SP_RETURN_CO(co_await AwaitStreams());
  }
  co_return core_.failure;
}

void Survivors::BeginRound() {
  freed_before_bytes_ += std::exchange(freed_bytes_, 0);
  log_bytes_before_ = core_.log().bytes_written();
  working_since_ = core_.reactor.Now();
  round_bytes_ = uint64_t{core_.room().round_segments()} * core_.segments.segment_bytes();
}

// Beside clients it frees a quarter more than they write, a little with each of their batches:
// faster it would be done sooner, and they would feel it the more. So a round should end when they
// have written four times what it is to gain; one that lasts longer frees twice what they write.
uint64_t Survivors::DueBytes() const {
  const uint64_t written_bytes = core_.log().bytes_written() - log_bytes_before_;
  return 2 * written_bytes - 3 * std::min(written_bytes / 4, round_bytes_);
}

bool Survivors::IsAhead() const {
  return core_.ok() && (core_.load.is_heavy() || pause_.active()) && !core_.closing &&
         !core_.log_waits && freed_bytes_ > DueBytes() &&
         core_.segments.free_count() > core_.room().hurry_segments();
}

// At the pace of a light load it would never get ahead. It goes by time, which suits any drive.
void Survivors::PauseIfDue() {
  if (!core_.clients_write || core_.load.is_heavy() || pause_.active()) return;
  const Duration worked = core_.reactor.Now() - working_since_;
  if (worked >= kWorkMin) pause_.StartIn(std::min(worked * 3, kPauseMax));
}

void Survivors::OnPauseEnded() {
  working_since_ = core_.reactor.Now();
  core_.Wake();
}

size_t Survivors::CountMoving() const {
  return std::ranges::count_if(moving_, [](const Moving& m) { return !m.task.done(); });
}

StreamId Survivors::StreamFor(uint32_t victim) const {
  return core_.segments[victim].stream == StreamId::kLog ? StreamId::kSurvivors1
                                                         : StreamId::kSurvivors2;
}

// A victim is read piece after piece, and each read waits in the drive behind the clients' writes.
// One at a time does not keep up with large ones; where it does, more would only be felt.
bool Survivors::WantsVictim() const {
  const size_t count = CountMoving();
  const bool lags = freed_bytes_ + core_.segments.segment_bytes() < DueBytes();
  return count == 0 || (lags && count < moving_.size());
}

bool Survivors::MayBegin(uint32_t victim) const {
  if (CountMoving() == 0) return true;
  uint32_t live = core_.segments.LiveBlocks(victim);
  for (const Moving& other : moving_) {
    if (other.task.done()) continue;
    if (StreamFor(other.victim) != StreamFor(victim)) return false;
    live += core_.segments.LiveBlocks(other.victim);
  }
  return WantsVictim() && live < core_.segments.segment_blocks();
}

void Survivors::Begin(uint32_t victim) {
  SP_CHECK(MayBegin(victim));
  Moving& moving = *std::ranges::find_if(moving_, [](const Moving& m) { return m.task.done(); });
  moving = {victim, MoveOut(victim)};
  moving.task.Start();
}

// The victim may become empty meanwhile, and must not be used again while it is read.
Task Survivors::MoveOut(uint32_t segment) {
  core_.segments.RetireCells(segment);
  core_.segments.AddReader(core_.segments.LocationOf(segment));
  SegmentWalk victim(core_, segment, SegmentWalk::Evidence::kLiveMap);
  absl::Status status = co_await MoveAll(segment, victim);
  status.Update(co_await victim.AwaitReadAhead());
  lookups_ += victim.lookups();
  core_.segments.DropReader(core_.segments.LocationOf(segment));
  core_.Wake();
  co_return core_.FailIf(status);
}

// Moves what lives to the stream one class up. The last batch may stay open for the next victim.
Task Survivors::MoveAll(uint32_t segment, SegmentWalk& victim) {
  StreamWriter& to = core_.writer(StreamFor(segment));
  const LiveBlocks& live = victim.live();
  for (uint32_t left = core_.segments.LiveBlocks(segment); left > 0;) {
    const uint64_t begin = victim.at();
    bool found = false;
    SP_RETURN_CO(core_.FailIf(co_await victim.Next(to.blocks_max(), &found)));
    if (!found) break;
    left -= std::min<uint32_t>(left, static_cast<uint32_t>(live.blocks.size()));
    if (left > 0 && CountMoving() == 1) victim.ReadAhead();  // Several overlap their reads anyway.
    SP_RETURN_CO(core_.FailIf(co_await MoveLive(to, victim)));
    freed_bytes_ += victim.at() - begin - live.blocks.size() * kBlockBytes;
    if (!landed_.pieces.empty()) SP_RETURN_CO(co_await TellIndex());
    co_await core_.Pace(1 + live.blocks.size());
    PauseIfDue();
    while (IsAhead()) co_await core_.Progress();
  }
  co_return absl::OkStatus();
}

// Until the index knows them, their segment must not be taken for empty. Cells are held already.
void Survivors::OnSealed(const Batch& batch) {
  if (batch.header.payload_blocks > 0)
    core_.segments.AddHeld(batch.payload_location, batch.header.payload_blocks);
}

void Survivors::OnDurable(const Batch& batch) {
  RecordReader reader(batch.descriptor(), batch.header);
  Record record;
  uint64_t location = batch.payload_location;
  std::deque<Origin>& origins = OriginsOf(batch.owner->stream());
  while (reader.Next(&record)) {
    if (record.kind != RecordKind::kMoved) continue;
    landed_origins_.push_back(origins.front());
    origins.pop_front();
    const uint64_t at = record.PlaceAt(location).LocationOf(0) * kLocationUnitBytes;
    landed_.pieces.push_back({record.moved, landed_.blocks.size(), at});
    landed_.blocks.insert(landed_.blocks.end(), record.moved_blocks.begin(),
                          record.moved_blocks.end());
    location += uint64_t{record.payload_blocks} * kUnitsPerBlock;
  }
}

Task Survivors::TellIndex() {
  const LiveBlocks landed = std::exchange(landed_, {});
  const std::vector<Origin> origins = std::exchange(landed_origins_, {});
  Index::Hold hold(core_.cache);
  for (size_t i = 0; i < landed.pieces.size(); ++i) {
    const LivePiece& piece = landed.pieces[i];
    const std::span<const MovedBlock> blocks(&landed.blocks[piece.first], piece.record.block_count);
    const uint64_t location = piece.at / kLocationUnitBytes;
    for (uint32_t next = 0; next < blocks.size();) {
      if (TellStrip(piece.record, location, origins[i], blocks, &next, hold)) {
        hold.Release();
      } else {
        SP_RETURN_CO(co_await core_.Await(hold));
      }
    }
    core_.segments.DropHeld(location, piece.record.block_count);
    co_await core_.Pace(1);
  }
  co_return core_.failure;
}

// Moves the entries of one strip, from block `next` of the record on. False: it has to wait.
// The copy of a block that was written over or handed over meanwhile is dead. If the original is
// still indexed, its entry is the one that was copied, so no lookup is needed.
bool Survivors::TellStrip(const MovedRecord& record, uint64_t location, Origin origin,
                          std::span<const MovedBlock> blocks, uint32_t* next, Index::Hold& hold) {
  const Chunk* chunk =
      core_.index.chunks().Find({LineageId(record.lineage), ChunkIndex(record.chunk)});
  const bool has_origin = origin.sequence != 0;
  const SegmentTable& segments = core_.segments;
  if (chunk == nullptr ||
      (has_origin && segments[segments.SegmentOf(origin.location)].sequence != origin.sequence)) {
    *next = record.block_count;
    return true;
  }
  const auto is_indexed = [&](uint32_t i) {
    return core_.segments.IsIndexed(origin.location + uint64_t{i} * kUnitsPerBlock,
                                    origin.sequence);
  };
  const bool needs_lookup =
      !has_origin || !is_indexed(0).has_value() || !core_.state.KeepsKeys(record);
  patch_.Begin({StripOf(chunk->serial, blocks[*next].block), record.layer});
  uint32_t end = *next;
  for (; end < blocks.size() && StripOf(chunk->serial, blocks[end].block) == patch_.key.strip;
       ++end) {
    if (!needs_lookup && is_indexed(end) == false) continue;
    const MovedBlock& b = blocks[end];
    patch_.Set(b.block % kStripBlocks,
               IndexEntry::Make(Version::FromRaw(b.version),
                                location + uint64_t{end} * kUnitsPerBlock, b.crc));
  }
  lookups_ += needs_lookup ? 1 : 0;
  const std::optional<uint64_t> distance =
      has_origin ? std::optional(location - origin.location) : std::nullopt;
  const bool is_told = needs_lookup
                           ? core_.index.Move(patch_, distance, hold)
                           : core_.index.Relocate(patch_, location - origin.location, hold);
  if (is_told) *next = end;
  return is_told;
}

// With no segment to go on in, all that is copied must count: the victims that this empties give
// the next one.
Task Survivors::AwaitStreams() {
  co_await core_.Progress();
  if (core_.segments.free_count() >= core_.room().checkpoint_segments) co_return core_.failure;
  if (!landed_.pieces.empty()) SP_RETURN_CO(co_await TellIndex());
  core_.writer(StreamId::kSurvivors1).Poke();
  core_.writer(StreamId::kSurvivors2).Poke();
  co_return core_.failure;
}

Task Survivors::Drain() {
  while (core_.ok() && CountMoving() > 0) co_await core_.Progress();
  for (const StreamId stream : {StreamId::kSurvivors1, StreamId::kSurvivors2}) {
    while (core_.ok() && !core_.writer(stream).idle()) {
      core_.writer(stream).Poke();
      SP_RETURN_CO(co_await AwaitStreams());
    }
  }
  SP_RETURN_CO(core_.failure);
  co_return co_await TellIndex();
}

}  // namespace storpool::chunkstore
