#include "lib/chunkstore/checkpointer.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"
#include "lib/chunkstore/contents.h"

namespace storpool::chunkstore {
namespace {

// Each costs an opening a seek, and that after a stop has less time. But the fewer there are, the
// more checkpoints, each of which adds a run to every lookup.
constexpr uint32_t kAnnouncedMaxRotational = 96;
constexpr uint32_t kAnnouncedMaxAtStopRotational = 48;

}  // namespace

void LogAmount::Add(const BatchHeader& batch) {
  bytes += batch.descriptor_bytes + uint64_t{batch.payload_blocks} * kBlockBytes +
           uint64_t{batch.cells} * kCellBytes;
  ++rows;
}

// A hole is a row for each strip.
void LogAmount::Add(const Record& record) {
  const uint32_t blocks = record.kind == RecordKind::kEntry ? record.entry.block_count : 0;
  rows += record.data_blocks() > 0 ? record.data_blocks() : 1 + blocks / kStripBlocks;
}

Checkpointer::Checkpointer(StoreCore& core, uint64_t checkpoint_log_bytes)
    : core_(core),
      log_bytes_(checkpoint_log_bytes / (core.device.info().rotational ? 4 : 1)),
      tables_(core),
      indexed_(core.superblock.segments) {}

bool Checkpointer::IsDue() const {
  if (core_.victims_half_moved) return false;
  if (asked_ > begun_) return true;
  return core_.is_current() && !core_.stopping() &&
         (logged_.bytes - in_begun_.bytes >= log_bytes_ ||
          logged_.rows - in_begun_.rows >= core_.limits.replay_rows ||
          core_.segments.WantsAnnouncement() || copy_.IsDue() || WouldFreeCells());
}

// When half of the space that large writes can have without garbage collection awaits it.
bool Checkpointer::WouldFreeCells() const {
  const CellTable& cells = core_.segments.cells();
  if (!core_.uses_cells) return false;
  if (cells.emptied_count() <= std::max<uint64_t>(cells.free_count(), cells.segment_cells()))
    return false;
  const Room room = core_.room();
  const uint32_t free = core_.segments.free_count();
  const uint32_t spare = free - std::min(free, room.low_segments());
  return cells.emptied_count() - cells.free_count() >
         uint64_t{std::max(spare, room.round_segments())} * cells.segment_cells();
}

Task Checkpointer::CatchUp() {
  const auto is_far_behind = [this] {
    return !core_.is_current() || !core_.repairs.empty() || core_.repair == Repair::kSalvage ||
           (logged_.bytes - in_root_.bytes) / 2 >= log_bytes_ || HoldsLog() ||
           !core_.segments.HasAnnounced() ||
           core_.segments.free_count() < core_.room().cleaning_segments();
  };
  if (!is_far_behind()) co_return absl::OkStatus();
  if (begun_ == 0) co_return co_await AskAndWait();
  while (core_.ok() && done_ == 0) co_await core_.Progress();
  co_return core_.failure;
}

bool Checkpointer::HasWork() {
  return IsDue() || core_.index.tree().has_frozen() ||
         (core_.is_current() && !core_.closing && tables_.MayTidy());
}

uint64_t Checkpointer::Ask() {
  if (asked_ <= begun_) core_.Wake();
  return asked_ = begun_ + 1;
}

Task Checkpointer::AskAndWait() {
  for (const uint64_t asked = Ask(); core_.ok() && done_ < asked;) co_await core_.Progress();
  co_return core_.failure;
}

// Merges that are far behind go first, which holds writes back: else runs would pile up.
Task Checkpointer::Run() {
  while (core_.ok()) {
    if (!HasWork()) {
      asleep_ = true;
      co_await core_.Rest();
      asleep_ = false;
      continue;
    }
    const bool behind = core_.is_current() && !core_.closing && tables_.IsBehind();
    if (!behind && IsDue()) {
      SP_RETURN_CO(co_await Checkpoint());
    } else if (!behind && core_.index.tree().has_frozen()) {
      SP_RETURN_CO(co_await tables_.WriteFrozen());
    } else {
      SP_RETURN_CO(co_await tables_.Tidy());
    }
    core_.Wake();
  }
  co_return core_.failure;
}

Task Checkpointer::Checkpoint() {
  SegmentTable& segments = core_.segments;
  is_writing_ = true;
  // The gate keeps the contents of the last root until this one is durable.
  core_.ReleaseContents(core_.contents_segments);
  copy_.Begin();
  SP_RETURN_CO(co_await tables_.EmptySparseSegments());
  if (core_.index.tree().has_frozen()) SP_RETURN_CO(co_await tables_.WriteFrozen());
  // The contents know only chunks that live, and dropped ones.
  while (const uint64_t steps = core_.index.chunks().DropDoomed()) co_await core_.Pace(steps);
  CheckpointRoot root;
  SP_RETURN_CO(co_await WriteContents(&root));
  ContentsPlace copy;
  SP_RETURN_CO(co_await copy_.End(&copy));
  SP_RETURN_CO(co_await AwaitLog(&root));
  if (segments.contradicted()) {
    co_return core_.FailIf(IndexDamage("it has more blocks in a segment than were counted"));
  }
  core_.superblock.root = root;
  core_.superblock.format_version = copy_.is_extended() ? kFormatVersionMax : kFormatVersion;
  if (copy_.is_extended()) {
    core_.superblock.extension.features |= SuperblockExtension::kCommonFeatures;
    if (core_.allows_cells) core_.superblock.extension.features |= SuperblockExtension::kCells;
    core_.superblock.extension.copy = copy;
  }
  SP_RETURN_CO(core_.FailIf(co_await core_.WriteSuperblocks()));
  segments.CheckpointDurable();
  in_root_ = in_begun_;
  done_ = begun_;
  is_writing_ = false;
  co_return absl::OkStatus();
}

uint32_t Checkpointer::SegmentsToAnnounce() const {
  const uint32_t rotational =
      core_.closing ? kAnnouncedMaxAtStopRotational : kAnnouncedMaxRotational;
  return static_cast<uint32_t>(
      std::clamp<uint64_t>(2 * log_bytes_ / core_.segments.segment_bytes(), kAnnouncedMin,
                           core_.device.info().rotational ? rotational : kAnnouncedMax));
}

Task Checkpointer::WriteContents(CheckpointRoot* root) {
  SegmentTable& segments = core_.segments;
  StreamWriter& stream = core_.writer(StreamId::kIndex);
  ++begun_;
  in_begun_ = logged_;
  root->checkpoint = core_.superblock.root.checkpoint + 1;
  root->sequence = core_.next_sequence;
  root->incarnation = core_.superblock.incarnation;
  for (int i = 0; i < kStreams; ++i) {
    root->streams[i] = core_.writer(static_cast<StreamId>(i)).position();
  }
  core_.page_reader.LimitLiveMaps();
  Contents contents(core_, copy_, segments.BeginCheckpoint(SegmentsToAnnounce()), indexed_);
  core_.index.tree().Freeze();
  if (core_.index.tree().has_frozen()) SP_RETURN_CO(co_await tables_.WriteFrozen());
  core_.Wake();  // the tree has room
  const StreamPosition before = root->streams[static_cast<int>(StreamId::kIndex)] =
      stream.position();
  SP_RETURN_CO(co_await contents.Write());
  while (core_.ok() && !stream.idle()) {
    stream.Poke();
    co_await core_.Progress();
  }
  SP_RETURN_CO(core_.failure);
  root->index_last = stream.last_sealed();
  root->index_batches = root->index_last.number - before.last.number;
  root->index_segment = core_.contents_segments.front();
  root->last_index_segment = core_.contents_segments.back();
  co_return absl::OkStatus();
}

// What the contents show must be durable before the root is, the Ws too: the next batch has them. A
// log that waits is not waited for: what it has not sealed shows nowhere.
Task Checkpointer::AwaitLog(CheckpointRoot* root) {
  StreamWriter& log = core_.log();
  const std::vector<ChainState*>& dirty = core_.state.dirty();
  const uint64_t sealed = log.last_sealed().number;
  if (!dirty.empty() && !log.has_unsealed() && core_.is_current()) {
    log.OpenFor(0, 0).forced = true;
    core_.Wake();
  }
  while (core_.ok() && !dirty.empty() && log.has_unsealed() && log.last_sealed().number == sealed &&
         !core_.log_waits) {
    co_await core_.Progress();
  }
  root->log_end = log.last_sealed().number;
  while (core_.ok() && log.durable_number() < root->log_end) co_await core_.Progress();
  root->segment_sequence = core_.segments.last_sequence();
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
