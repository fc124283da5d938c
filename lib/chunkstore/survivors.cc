#include "lib/chunkstore/survivors.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"

namespace storpool::chunkstore {
namespace {

// Before large batches a look at the descriptor is enough; small ones are read many at a time.
constexpr uint32_t kPeekBytes = 16u << 10;
constexpr uint32_t kWindowBytes = 1u << 20;
constexpr uint32_t kLargeBatchBytes = 64u << 10;
// Dead blocks between live ones are read along up to here.
constexpr uint64_t kGapBytes = 64u << 10;

uint32_t BodyBytes(uint32_t blocks) {
  return static_cast<uint32_t>(sizeof(MovedRecord) + blocks * sizeof(MovedBlock));
}

}  // namespace

Survivors::Survivors(StoreCore& core) : core_(core) {
  const uint32_t part = core.segments.segment_blocks() / 16;
  for (const StreamId stream : {StreamId::kSurvivors1, StreamId::kSurvivors2}) {
    core.writer(stream).set_blocks_max(std::clamp<uint32_t>(part, 32, kBatchBlocksMax));
  }
}

// Reads so that the descriptor at victim->at is in the window. Not valid: the end of what was
// written to this segment, or damage.
Task Survivors::LoadBatch(Victim* v, bool* valid) {
  *valid = false;
  const uint32_t sector = core_.superblock.sector_bytes;
  const uint64_t begin = core_.segments.OffsetOf(v->segment);
  const uint64_t limit = begin + core_.segments.segment_bytes();
  BatchHeader& h = v->header;
  for (uint64_t wanted = sector;;) {
    const uint64_t loaded = v->window.empty() ? 0 : v->window_at + v->window.size();
    if (v->at + wanted > loaded) {
      const uint64_t bytes =
          std::min<uint64_t>(std::max<uint64_t>(v->window_bytes, wanted), limit - v->at);
      if (bytes < wanted) co_return absl::OkStatus();
      v->window = core_.pool.Allocate(bytes);
      v->window_at = v->at;
      const absl::Status read = co_await ReadDevice(core_.device, v->at, v->window.span());
      if (absl::IsDataLoss(read)) co_return absl::OkStatus();
      SP_RETURN_CO(read);
    }
    const std::span<const uint8_t> there = v->window.span().subspan(v->at - v->window_at);
    if (!LooksLikeBatch(there, &h)) co_return absl::OkStatus();
    const uint64_t padded = RoundUp(h.descriptor_bytes, sector);
    if (padded > there.size() && padded > wanted) {
      wanted = padded;
      continue;
    }
    v->payload = v->at + padded;
    *valid = ParseBatchHeader(there, &h).ok() && h.offset_bytes == v->at - begin &&
             h.segment_sequence == core_.segments[v->segment].sequence &&
             v->payload + uint64_t{h.payload_blocks} * kBlockBytes <= limit;
    co_return absl::OkStatus();
  }
}

// The blocks of the batch to which the index refers, as pieces of at most blocks_max. Behind a
// missing page it goes on, so that all are fetched together.
bool Survivors::FindLive(const Victim& v, uint32_t blocks_max, Index::Hold& hold,
                         LiveBlocks* live) {
  live->pieces.clear();
  live->blocks.clear();
  RecordReader reader(v.window.span().subspan(v.at - v.window_at), v.header);
  Record record;
  uint64_t at = v.payload;
  bool complete = true;
  while (reader.Next(&record)) {
    const bool moved = record.kind == RecordKind::kMoved;
    const EntryRecord& e = record.entry;
    const MovedRecord named = moved ? record.moved : MovedRecord{e.lineage, e.chunk, e.layer};
    const auto block_of = [&](uint32_t i) {
      return moved ? record.moved_blocks[i].block : e.first_block + i;
    };
    const uint32_t count = moved || record.kind == RecordKind::kEntry ? record.payload_blocks : 0;
    for (uint32_t i = 0; i < count;) {
      BlockRange blocks{block_of(i), 1};
      while (i + blocks.count < count && block_of(i + blocks.count) == blocks.end() &&
             blocks.end() % kStripBlocks != 0) {
        ++blocks.count;
      }
      const uint64_t from = at + uint64_t{i} * kBlockBytes;
      complete = FindLiveIn(named, blocks, from, blocks_max, hold, live) && complete;
      i += blocks.count;
    }
    at += uint64_t{record.payload_blocks} * kBlockBytes;
  }
  return complete;
}

// `blocks` lie in one strip, and side by side on the device from `at` on. Where their layer has
// been removed they may stand in any newer one.
bool Survivors::FindLiveIn(MovedRecord named, BlockRange blocks, uint64_t at, uint32_t blocks_max,
                           Index::Hold& hold, LiveBlocks* live) {
  const LineageId lineage(named.lineage);
  const Chunk* chunk = core_.index.chunks().Find({lineage, ChunkIndex(named.chunk)});
  if (chunk == nullptr) return true;
  const PatchKey key{StripOf(chunk->serial, blocks.first), named.layer};
  const bool elsewhere = core_.state.lines().IsElsewhere(lineage, LayerId(named.layer));
  const BlockMask wanted = MaskOf(blocks, key.strip_of_chunk());
  const uint32_t first = blocks.first % kStripBlocks;
  BlockMask found = 0;
  const auto match = [&](const Patch& patch) {
    for (const uint32_t i : BlocksOf(patch.mask & wanted)) {
      const IndexEntry& entry = patch.entries[i];
      if (entry.location() * kLocationUnitBytes != at + uint64_t{i - first} * kBlockBytes) continue;
      found |= MaskOf(i);
      patch_.entries[i] = entry;
      layers_[i] = patch.key.layer;
    }
    return found != wanted;
  };
  // Settled, so that what the backlog has replaced does not stay behind in the victim.
  if (!core_.index.Settle(key, hold) ||
      !core_.index.Walk({elsewhere ? PatchKey::First(key.strip) : key, key, wanted}, hold, match)) {
    return false;
  }
  for (const uint32_t i : BlocksOf(found)) {
    const uint64_t place = at + uint64_t{i - first} * kBlockBytes;
    named.layer = layers_[i];
    named.block_count = 0;
    const LivePiece* last = live->pieces.empty() ? nullptr : &live->pieces.back();
    if (last == nullptr || last->end() != place || last->record.block_count >= blocks_max ||
        last->record.lineage != named.lineage || last->record.chunk != named.chunk ||
        last->record.layer != named.layer) {
      live->pieces.push_back({named, live->blocks.size(), place});
    }
    ++live->pieces.back().record.block_count;
    const IndexEntry& entry = patch_.entries[i];
    live->blocks.push_back({entry.version().raw(), blocks.first + i - first, entry.crc()});
  }
  return true;
}

// Appends the blocks of a piece that are what the index says; others stay where they are.
void Survivors::Move(StreamWriter& to, const LiveBlocks& live, const LivePiece& piece,
                     const Buffer& payload) {
  const auto intact = [&](uint32_t i) {
    const MovedBlock& b = live.blocks[piece.first + i];
    const uint32_t seed =
        ChecksumSeed(LineageId(piece.record.lineage), ChunkIndex(piece.record.chunk), b.block,
                     Version::FromRaw(b.version));
    return (Crc32c(payload.data() + size_t{i} * kBlockBytes, kBlockBytes) ^ seed) == b.crc;
  };
  for (uint32_t i = 0; i < piece.record.block_count;) {
    const uint32_t start = i;
    while (i < piece.record.block_count && intact(i)) ++i;
    if (i == start) {
      ++i;
      continue;
    }
    const uint32_t count =
        to.FitSegment(DescriptorWriter::RecordBytes(BodyBytes(i - start)), i - start);
    i = start + count;
    MovedRecord out = piece.record;
    out.block_count = count;
    const uint32_t body = BodyBytes(count);
    Batch& batch = to.OpenFor(DescriptorWriter::RecordBytes(body), count);
    uint8_t* at = batch.writer.Add(RecordKind::kMoved, body);
    std::memcpy(at, &out, sizeof out);
    std::memcpy(at + sizeof out, &live.blocks[piece.first + start], count * sizeof(MovedBlock));
    batch.AddPayload(payload.Slice(size_t{start} * kBlockBytes, size_t{count} * kBlockBytes));
  }
}

// From the window if it holds the whole batch; else live neighbours are read together.
Task Survivors::MoveLive(StreamWriter& to, const Victim& v, const LiveBlocks& live) {
  for (size_t i = 0; i < live.pieces.size();) {
    size_t end = i + 1;
    while (end < live.pieces.size() &&
           live.pieces[end].at - live.pieces[end - 1].end() <= kGapBytes &&
           live.pieces[end].end() - live.pieces[i].at <= kRequestBytesMax) {
      ++end;
    }
    const uint64_t at = live.pieces[i].at;
    const uint64_t bytes = live.pieces[end - 1].end() - at;
    Buffer memory;
    if (at + bytes <= v.window_at + v.window.size()) {
      memory = v.window.Slice(at - v.window_at, bytes);
    } else {
      memory = core_.pool.Allocate(bytes);
      const absl::Status read = co_await ReadDevice(core_.device, at, memory.span());
      if (!read.ok() && !absl::IsDataLoss(read)) co_return read;
      if (!read.ok()) end = i;  // nothing of it can be moved
    }
    for (size_t piece = i; piece < end; ++piece) {
      Move(to, live, live.pieces[piece],
           memory.Slice(live.pieces[piece].at - at,
                        live.pieces[piece].end() - live.pieces[piece].at));
    }
    i = std::max(end, i + 1);
    to.PokeFull();
    while (core_.failure.ok() && to.unsealed() > 1) {
      SP_RETURN_CO(co_await AwaitStreams());
      to.PokeFull();
    }
    SP_RETURN_CO(core_.failure);
  }
  co_return absl::OkStatus();
}

void Survivors::BeginRound() {
  freed_bytes_ = 0;
  log_bytes_before_ = core_.log().bytes_written();
}

// Beside clients it frees twice what they write, a little with each of their batches: at full speed
// it would be done sooner, and they would feel it.
bool Survivors::IsAhead() const {
  return core_.ok() && core_.clients_write && !core_.closing && !core_.log_waits &&
         freed_bytes_ > 2 * (core_.log().bytes_written() - log_bytes_before_) &&
         core_.segments.free_count() > core_.room().hurry_segments();
}

// The victim may become empty meanwhile, and must not be used again while it is read.
Task Survivors::MoveOut(uint32_t segment) {
  core_.segments.AddReader(core_.segments.LocationOf(segment));
  const absl::Status status = co_await MoveAll(segment);
  core_.segments.DropReader(core_.segments.LocationOf(segment));
  co_return status;
}

// Moves what lives to the stream one class up. The last batch may stay open for the next victim.
Task Survivors::MoveAll(uint32_t segment) {
  const SegmentTable::Segment& s = core_.segments[segment];
  StreamWriter& to =
      core_.writer(s.stream == StreamId::kLog ? StreamId::kSurvivors1 : StreamId::kSurvivors2);
  const uint64_t limit = core_.segments.OffsetOf(segment) + core_.segments.segment_bytes();
  Victim v;
  v.segment = segment;
  v.at = core_.segments.OffsetOf(segment) + core_.superblock.sector_bytes;
  v.window_bytes = kPeekBytes;
  LiveBlocks live;
  Index::Hold hold(core_.cache);
  uint32_t left = core_.segments.LiveBlocks(segment);
  while (left > 0 && v.at + core_.superblock.sector_bytes <= limit) {
    bool valid = false;
    absl::Status status = co_await LoadBatch(&v, &valid);
    if (status.ok() && !valid) break;
    if (status.ok()) {
      const uint64_t end = v.payload + uint64_t{v.header.payload_blocks} * kBlockBytes;
      const bool large = end - v.at >= kLargeBatchBytes;
      v.window_bytes = large ? kPeekBytes : kWindowBytes;
      if (!large && end > v.window_at + v.window.size() && v.window_at != v.at) {
        v.window = Buffer();  // read it whole, with its followers
        continue;
      }
      while (!FindLive(v, to.blocks_max(), hold, &live)) SP_RETURN_CO(co_await core_.Await(hold));
      hold.Release();
      left -= std::min<uint32_t>(left, static_cast<uint32_t>(live.blocks.size()));
      status = co_await MoveLive(to, v, live);
      freed_bytes_ += end - v.at - live.blocks.size() * kBlockBytes;
      v.at = end;
    }
    SP_RETURN_CO(core_.FailIf(status));
    if (!landed_.pieces.empty()) SP_RETURN_CO(co_await TellIndex());
    co_await core_.Pace(1 + live.blocks.size());
    while (IsAhead()) co_await core_.Progress();
  }
  co_return absl::OkStatus();
}

// Until the index knows them, their segment must not be taken for empty.
void Survivors::OnSealed(const Batch& batch) {
  if (batch.payload_blocks > 0)
    core_.segments.AddHeld(batch.payload_location, batch.payload_blocks);
}

void Survivors::OnDurable(const Batch& batch) {
  RecordReader reader(batch.descriptor(), batch.header);
  Record record;
  uint64_t at = batch.payload_location * kLocationUnitBytes;
  while (reader.Next(&record)) {
    if (record.kind != RecordKind::kMoved) continue;
    landed_.pieces.push_back({record.moved, landed_.blocks.size(), at});
    landed_.blocks.insert(landed_.blocks.end(), record.moved_blocks.begin(),
                          record.moved_blocks.end());
    at = landed_.pieces.back().end();
  }
}

// A block that has been written over or handed over meanwhile is not found, and its copy is dead.
Task Survivors::TellIndex() {
  const LiveBlocks landed = std::exchange(landed_, {});
  Index::Hold hold(core_.cache);
  for (const LivePiece& piece : landed.pieces) {
    const MovedRecord& record = piece.record;
    const std::span<const MovedBlock> blocks(&landed.blocks[piece.first], record.block_count);
    const uint64_t location = piece.at / kLocationUnitBytes;
    for (uint32_t i = 0; i < blocks.size();) {
      const Chunk* chunk =
          core_.index.chunks().Find({LineageId(record.lineage), ChunkIndex(record.chunk)});
      if (chunk == nullptr) break;
      patch_.Begin({StripOf(chunk->serial, blocks[i].block), record.layer});
      uint32_t end = i;
      for (; end < blocks.size() && StripOf(chunk->serial, blocks[end].block) == patch_.key.strip;
           ++end) {
        const MovedBlock& b = blocks[end];
        patch_.Set(b.block % kStripBlocks,
                   IndexEntry::Make(Version::FromRaw(b.version),
                                    location + uint64_t{end} * kUnitsPerBlock, b.crc));
      }
      if (core_.index.Move(patch_, hold)) {
        hold.Release();
        i = end;
      } else {
        SP_RETURN_CO(co_await core_.Await(hold));
      }
    }
    core_.segments.DropHeld(location, record.block_count);
    co_await core_.Pace(1);
  }
  co_return core_.failure;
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
