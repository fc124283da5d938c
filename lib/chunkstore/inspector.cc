#include "lib/chunkstore/inspector.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "lib/base/check.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/chunkstore/root_check.h"
#include "lib/chunkstore/segment_scan.h"
#include "lib/chunkstore/table_reading.h"

namespace storpool::chunkstore {
namespace {

// Of one step.
constexpr uint32_t kInspectedBytes = 1u << 20;
constexpr uint32_t kShortBytes = 128u << 10;
constexpr uint64_t kSearchSteps = 2048;
constexpr size_t kHiddenBlocksMax = 64;

}  // namespace

void Inspector::Start(InspectOp* op, Task job) {
  SP_CHECK(!busy_);
  busy_ = true;
  tasks_.remove_if([](const Task& task) { return task.done(); });
  tasks_.push_back(RunJob(op, std::move(job)));
  tasks_.back().Start();
  core_.Wake();
}

Task Inspector::RunJob(InspectOp* op, Task job) {
  co_await core_.Progress();  // never from within the call
  absl::Status status = core_.failure;
  if (status.ok() && core_.closing) status = absl::CancelledError("the disk is being closed");
  if (status.ok()) status = core_.FailIf(co_await job);
  busy_ = false;
  core_.Wake();
  op->OnDone(status);
  co_return status;
}

// Places are all segments twice: first for their tables, then for their blocks. Beside clients a
// scrub is slower than the log grows: were it to follow that, it would end when the disk is full.
bool Inspector::HasWorkAt(const InspectOp& op) const {
  const SegmentTable& segments = core_.segments;
  const uint32_t number = op.place % segments.size();
  const SegmentTable::Segment& segment = segments[number];
  if (op.place < segments.size()) {
    return segment.stream == StreamId::kIndex && segment.held_blocks > 0;
  }
  const bool is_newer = segment.sequence > op.last_sequence;
  return segments.indexed()[number] > 0 && !(is_newer && segment.stream == StreamId::kLog);
}

Task Inspector::Step(InspectOp* op) {
  SegmentTable& segments = core_.segments;
  op->flaws.clear();
  op->lost_pages.clear();
  op->live_bytes = op->mended = 0;
  if (op->last_sequence == 0) op->last_sequence = segments.last_sequence();
  SP_RETURN_CO(co_await AwaitMendedTables(op));
  for (; op->place < 2 * segments.size() && !HasWorkAt(*op); ++op->place) {
    if (op->place % 256 == 255) co_await core_.Pace(16);
  }
  op->at_end = op->place >= 2 * segments.size();
  if (op->at_end) {
    visit_.reset();
    has_left_segment_ = false;
    co_return co_await MendRoot(op);
  }
  const uint32_t segment = op->place % segments.size();
  if (!visit_ || visit_->segment != segment || visit_->sequence != segments[segment].sequence) {
    visit_ = std::make_unique<Visit>();
    visit_->segment = segment;
    visit_->sequence = segments[segment].sequence;
    visit_->walk = std::make_unique<SegmentWalk>(core_, segment);
  }
  bool is_done = false;
  absl::Status status;
  segments.AddReader(segments.LocationOf(segment));
  if (op->place < segments.size()) {
    status = co_await InspectTable(op, &is_done);
    // Looking blocks up would come to that page, and fail the disk, in each life anew.
    op->at_end = !op->lost_pages.empty();
  } else if (visit_->is_searching) {
    status = co_await Search(op, &is_done);
  } else {
    status = co_await InspectBatches(op, &is_done);
  }
  segments.DropReader(segments.LocationOf(segment));
  // What heals must not come to stand behind a damaged record, where it would be hidden in turn.
  if (!op->flaws.empty() &&
      (!std::exchange(has_left_segment_, true) || segment == core_.log().segment())) {
    core_.log().LeaveSegment();
  }
  std::erase_if(op->flaws, [this](const InspectOp::Flaw& flaw) {
    if (flaw.chain == kCopyChain) on_copy_flaw_(flaw.chunk.lineage);
    return flaw.chain == kCopyChain;
  });
  if (is_done || op->at_end) visit_.reset();
  if (is_done) ++op->place;
  co_return status;
}

// Those of the step before, too. A disk without room for them goes on: they can be read.
Task Inspector::AwaitMendedTables(InspectOp* op) {
  while (core_.ok() && !core_.closing && !core_.tables_to_mend.empty() && checkpointer_.busy()) {
    co_await core_.Progress();
  }
  op->mended_pages = std::exchange(core_.mended_pages, {});
  co_return core_.failure;
}

Task Inspector::InspectTable(InspectOp* op, bool* is_done) {
  const uint64_t from = std::max(visit_->next_table, core_.segments.LocationOf(visit_->segment));
  TableRow table;
  table.location = core_.segments.LocationOf(visit_->segment + 1);
  *is_done = true;
  for (const Run& run : core_.index.tree().runs()) {
    for (const TableRow& other : run.tables) {
      if (other.location < from || other.location >= table.location) continue;
      table = other;
      *is_done = false;
    }
  }
  if (*is_done) co_return absl::OkStatus();
  visit_->next_table = table.location + 1;
  const Buffer bytes = core_.pool.Allocate(BytesOfTable(table));
  const absl::Status read = co_await ReadTable(core_, table, bytes.data(), &op->lost_pages);
  if (NeedsIndexRepair(read) && !core_.is_only_read) co_return read;
  co_return absl::IsDataLoss(read) ? absl::OkStatus() : read;
}

// It may end in the middle of a batch: what dies there meanwhile stays as it is until the segment
// is free, and then the visit is over. A cell may be used again, so it is verified in one step.
Task Inspector::InspectBatches(InspectOp* op, bool* is_done) {
  SegmentWalk& walk = *visit_->walk;
  const uint32_t step_bytes = op->is_short ? kShortBytes : kInspectedBytes;
  walk.set_window_bytes(step_bytes);
  const uint64_t until = walk.at() + step_bytes;
  const bool has_cells = core_.segments[visit_->segment].has_cells;
  for (uint64_t read_bytes = 0; !core_.closing;) {
    const bool has_pieces = visit_->next_piece < walk.live().pieces.size();
    if (read_bytes >= step_bytes && !(has_cells && has_pieces)) break;
    if (has_pieces) {
      SP_RETURN_CO(co_await VerifySome(op, &read_bytes));
      continue;
    }
    if (walk.at() >= until) break;
    bool found = false;
    SP_RETURN_CO(co_await NextBatch(&found));
    if (!found) {
      *is_done = OnWalkEnded();
      break;
    }
    co_await core_.Pace(1);
  }
  co_return absl::OkStatus();
}

Task Inspector::NextBatch(bool* found) {
  SP_RETURN_CO(co_await visit_->walk->Next(kShortBytes / kBlockBytes, found));
  if (*found) visit_->next_piece = 0;
  co_return absl::OkStatus();
}

Task Inspector::VerifySome(InspectOp* op, uint64_t* read_bytes) {
  const LiveBlocks& live = visit_->walk->live();
  std::vector<Buffer> payloads;
  SP_RETURN_CO(co_await visit_->walk->Read(visit_->next_piece, &payloads));
  for (const Buffer& payload : payloads) {
    const LivePiece& piece = live.pieces[visit_->next_piece++];
    for (uint32_t i = 0; i < piece.record.block_count; ++i) {
      bool is_intact = live.IsIntact(piece, payload, i);
      if (!is_intact) SP_RETURN_CO(co_await IsIntactAlone(live, piece, i, &is_intact));
      if (!is_intact) AddFlaw(op, live, piece, i, /*is_readable=*/false);
      // Those that are healed leave the segment, and must not stand in for hidden ones.
      if (is_intact || visit_->is_second_walk) ++visit_->blocks_found;
    }
    *read_bytes += piece.end() - piece.at;
    if (!visit_->is_second_walk) op->live_bytes += piece.end() - piece.at;
    co_await core_.Pace(uint64_t{4} * piece.record.block_count);
  }
  co_return absl::OkStatus();
}

// Whether all of the segment has been seen. Blocks are missed without damage too, if they were
// committed or handed over behind the walk: that is cheaper to learn by walking again than by a
// search of the whole index. Those of dropped chunks count until they are swept.
bool Inspector::OnWalkEnded() {
  Visit& visit = *visit_;
  const bool is_open = core_.segments[visit.segment].state == SegmentTable::State::kOpen;
  if (core_.segments[visit.segment].has_cells
          ? !visit.walk->has_hiding_cells()
          : visit.blocks_found >= core_.segments.indexed()[visit.segment]) {
    return true;
  }
  if (core_.index.chunks().has_dropped()) return false;
  if (visit.is_second_walk) {
    visit.is_searching = true;
    visit.search = {};
    visit.search_block = 0;
    return is_open && core_.clients_write;  // It grows, and its turn comes with the next scrub.
  }
  visit.is_second_walk = true;
  visit.blocks_found = visit.next_piece = 0;
  visit.walk = std::make_unique<SegmentWalk>(core_, visit.segment);
  return false;
}

Task Inspector::Search(InspectOp* op, bool* is_done) {
  const ChunkTable& chunks = core_.index.chunks();
  LiveBlocks hidden;
  Index::Hold hold(core_.cache);
  for (uint64_t until = core_.index.steps() + kSearchSteps;
       core_.index.steps() < until && hidden.blocks.size() < kHiddenBlocksMax; --until) {
    const Chunk* chunk = chunks.rows().At(chunks.rows().LowerBound(visit_->search));
    *is_done = chunk == nullptr;
    if (*is_done) break;
    if (SearchChunk(*chunk, hold, &hidden)) {
      hold.Release();
    } else {
      SP_RETURN_CO(co_await core_.Await(hold));
    }
  }
  hold.Release();
  if (hidden.pieces.empty()) co_return absl::OkStatus();
  // A batch that has been written there since the walk ended hides nothing.
  *is_done = false;
  bool goes_on = false;
  SP_RETURN_CO(co_await core_.AwaitSealedLog());
  SP_RETURN_CO(co_await NextBatch(&goes_on));
  if (goes_on) {
    visit_->is_searching = false;
    co_return absl::OkStatus();
  }
  uint64_t looked_until = 0;
  for (const LivePiece& piece : hidden.pieces) {
    SegmentWalk& walk = *visit_->walk;
    if (core_.segments[visit_->segment].has_cells &&
        (piece.at >= looked_until || piece.at + kCellBytes < looked_until)) {
      SP_RETURN_CO(co_await walk.LookAgainAt(piece.at));
      looked_until = walk.at();
    }
    if (!walk.MayHide(piece.at)) continue;
    bool is_intact = false;
    SP_RETURN_CO(co_await IsIntactAlone(hidden, piece, 0, &is_intact));
    AddFlaw(op, hidden, piece, 0, is_intact);
  }
  op->live_bytes += hidden.blocks.size() * kBlockBytes;
  co_return absl::OkStatus();
}

// Goes on by whole strips, to the next one that has something that the walk missed. False: pages
// are missing.
bool Inspector::SearchChunk(const Chunk& chunk, Index::Hold& hold, LiveBlocks* hidden) {
  Visit& visit = *visit_;
  if (visit.search != chunk.name) visit.search_block = 0;
  visit.search = chunk.name;
  const uint64_t until_step = core_.index.steps() + kSearchSteps;
  const size_t before = hidden->blocks.size();
  bool stopped = false;
  const KeyRange range{PatchKey::First(StripOf(chunk.serial, visit.search_block)),
                       LastKeyOfChunk(chunk.serial)};
  const bool complete = core_.index.Walk(range, hold, [&](const Patch& patch) {
    const uint32_t first = patch.key.strip_of_chunk() * kStripBlocks;
    if (std::exchange(visit.search_block, first) != first) {
      stopped = hidden->blocks.size() > before || core_.index.steps() >= until_step;
    }
    for (const uint32_t i : BlocksOf(stopped ? 0 : patch.mask)) {
      const IndexEntry& entry = patch.entries[i];
      const uint64_t at = entry.location() * kLocationUnitBytes;
      if (entry.is_hole() || !visit.walk->MayHide(at)) continue;
      const MovedRecord named{chunk.name.lineage.value(), chunk.name.chunk.value(),
                              patch.key.layer};
      hidden->pieces.push_back({named, hidden->blocks.size(), at});
      hidden->blocks.push_back({entry.version().marked_raw(), first + i, entry.crc()});
    }
    return !stopped;
  });
  if (!complete) {  // All that it has found is of the strip with which it begins again.
    hidden->pieces.resize(before);
    hidden->blocks.resize(before);
  } else if (!stopped) {
    visit.search = chunk.name.Next();
    visit.search_block = 0;
  }
  return complete;
}

// Not with a bad sector beside it, nor while it is being written.
Task Inspector::IsIntactAlone(const LiveBlocks& live, const LivePiece& piece, uint32_t i,
                              bool* is_intact) {
  SP_RETURN_CO(co_await core_.AwaitSealedLog());
  const Buffer block = core_.pool.Allocate(kBlockBytes);
  const absl::Status read =
      co_await ReadDevice(core_.device, piece.at + uint64_t{i} * kBlockBytes, block.span());
  *is_intact = read.ok() && live.IsIntact({piece.record, piece.first + i}, block, 0);
  co_return absl::IsDataLoss(read) ? absl::OkStatus() : read;
}

void Inspector::AddFlaw(InspectOp* op, const LiveBlocks& live, const LivePiece& piece, uint32_t i,
                        bool is_readable) const {
  const ChunkKey key{LineageId(piece.record.lineage), ChunkIndex(piece.record.chunk)};
  const Chunk* chunk = core_.index.chunks().Find(key);
  if (chunk == nullptr) return;
  const MovedBlock& block = live.blocks[piece.first + i];
  const uint64_t location = (piece.at + uint64_t{i} * kBlockBytes) / kLocationUnitBytes;
  op->flaws.push_back({chunk->chain, key, LayerId(piece.record.layer), block.block,
                       Version::FromRaw(block.version), location, is_readable,
                       !core_.RememberDamage(location)});
}

// The checkpoint is made in any case: after it nothing depends on the records of the log before it,
// which have not all been read.
Task Inspector::MendRoot(InspectOp* op) {
  RootDamage damage;
  for (uint64_t generation = 0;
       generation != core_.superblock.generation || !checkpointer_.is_between_roots();) {
    while (core_.ok() && !checkpointer_.is_between_roots()) co_await core_.Progress();
    SP_RETURN_CO(core_.failure);
    generation = core_.superblock.generation;
    SP_RETURN_CO(co_await CheckRoot(core_, &damage));
  }
  if (damage.log_header) core_.log().LeaveSegment();
  SP_RETURN_CO(co_await checkpointer_.AskAndWait());
  op->mended = damage.count();
  co_return absl::OkStatus();
}

// A heal goes to the log. A survivor may be the damaged block itself, moved as it was.
Task Inspector::IsHealedAt(IndexEntry entry, InspectOp::Flaw* flaw, bool* is_healed) {
  SegmentTable& segments = core_.segments;
  const bool has_moved = flaw->location != 0;  // 0: a request has found it, and did not say where
  *is_healed = has_moved && segments[segments.SegmentOf(entry.location())].stream == StreamId::kLog;
  if (*is_healed) co_return absl::OkStatus();
  flaw->location = entry.location();
  segments.AddReader(entry.location());
  const absl::Status status =
      co_await CheckBlock(core_, flaw->chunk, flaw->block, entry, is_healed);
  segments.DropReader(entry.location());
  co_return status;
}

// In all layers, since it may have been handed over.
Task Inspector::LookAgain(InspectOp* op) {
  std::vector<InspectOp::Flaw> left;
  Index::Hold hold(core_.cache);
  for (size_t next = 0; next < op->flaws.size();) {
    InspectOp::Flaw& flaw = op->flaws[next];
    const Chunk* chunk = core_.index.chunks().Find(flaw.chunk);
    const uint32_t i = flaw.block % kStripBlocks;
    std::optional<IndexEntry> entry;
    const auto look = [&](const Patch& patch) {
      if (!patch.Has(i) || patch.entries[i].is_hole() || patch.entries[i].version() != flaw.version)
        return true;
      entry = patch.entries[i];
      flaw.layer = LayerId(patch.key.layer);
      return entry->location() != flaw.location;
    };
    const uint64_t strip = chunk == nullptr ? 0 : StripOf(chunk->serial, flaw.block);
    if (chunk != nullptr &&
        !core_.index.Walk({PatchKey::First(strip), PatchKey::Last(strip), MaskOf(i)}, hold, look)) {
      SP_RETURN_CO(co_await core_.Await(hold));
      continue;
    }
    hold.Release();
    bool is_gone = !entry;
    if (entry && entry->location() != flaw.location)
      SP_RETURN_CO(co_await IsHealedAt(*entry, &flaw, &is_gone));
    if (!is_gone) left.push_back(flaw);
    ++next;
    co_await core_.Pace(1);
  }
  op->flaws = std::move(left);
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
