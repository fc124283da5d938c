#include "lib/chunkstore/store_core.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::chunkstore {
namespace {

IndexLimits LimitsOf(const ChunkStore::Options& options, const Superblock& superblock) {
  const uint64_t budget = options.budget_bytes;
  IndexLimits limits = options.limits.value_or(IndexLimits{.memory_table_bytes = budget / 16,
                                                           .backlog_rows = budget / 2048,
                                                           .replay_rows = budget / 1024,
                                                           .cache_bytes = UINT64_MAX,
                                                           .table_pages = kTablePagesMax - 1});
  // What is lost at the end of a segment is less than a table.
  limits.table_pages = std::min(limits.table_pages, superblock.segment_bytes / 8 / kPageBytes - 1);
  return limits;
}

}  // namespace

StoreCore::StoreCore(const ChunkStore::Options& options, const Superblock& read, StreamHost& host,
                     env::PhaseHook& hook, std::unique_ptr<Journal> loaded_journal)
    : journal(std::move(loaded_journal)),
      device(journal != nullptr ? *journal : options.device),
      reactor(options.reactor),
      pool(options.pool),
      budget_bytes(options.budget_bytes),
      shared_budget(options.shared_budget),
      is_only_read(options.is_only_read),
      checks_places(options.checks_places),
      used_segments_max(options.used_segments_max),
      repair(options.repair),
      limits(LimitsOf(options, read)),
      fragments(options.fragments),
      superblock(read),
      segments(read),
      page_reader(*this),
      cache(page_reader),
      index(segments, cache, limits.memory_table_bytes),
      state(segments, index, pool),
      host_(host),
      hook_(hook),
      log_sink_(options.log),
      next_turn_(reactor, [this] { OnNextTurn(); }) {
  index.set_checks_moves(options.checks_moves);
  index.chunks().set_small_writes_min(fragments.small_writes_min);
  for (int i = 0; i <= kStreams; ++i) {
    const StreamId stream = i < kStreams ? static_cast<StreamId>(i) : StreamId::kIndex;
    writers_[i] = std::make_unique<StreamWriter>(stream, superblock, segments, device, pool, host);
  }
}

absl::Status StoreCore::FailIf(const absl::Status& status) {
  if (!status.ok()) Fail(status);
  return failure;
}

bool StoreCore::RememberDamage(uint64_t location) {
  constexpr size_t kRememberedMax = 4096;
  if (damage_.size() > kRememberedMax) damage_.clear();
  const uint64_t sequence = segments[segments.SegmentOf(location)].sequence;
  const auto [known, is_new] = damage_.try_emplace(location, sequence);
  return std::exchange(known->second, sequence) != sequence || is_new;
}

void StoreCore::Log(env::LogLevel level, absl::string_view text) const {
  log_sink_.Log(level, "chunkstore", absl::StrCat("disk ", superblock.disk, ": ", text));
}

uint64_t StoreCore::index_bytes() const {
  return table_bytes + index.chunks().rows().size() * sizeof(ChunkRow);
}

// Up to a third of the tables is what merges have yet to take away. A checkpoint writes both memory
// tables, moves half a segment of tables, and writes the contents.
Room StoreCore::room() const {
  const uint64_t contents =
      index_bytes() - table_bytes + table_bytes / 4096 + state_bytes +
      uint64_t{segments.size()} * (sizeof(SegmentRow) + (allows_cells ? sizeof(CellRow) : 0)) +
      index.backlog().size() * sizeof(BacklogRow);
  Room room = Room::Of(segments.size(), segments.segment_bytes(), index_bytes() - table_bytes / 3,
                       3 * limits.memory_table_bytes + segments.segment_bytes() / 2 + contents);
  room.SetLive(state.stored_bytes() + index_bytes());
  if (!load.is_heavy()) room.PrepareForBurst();
  if (used_segments_max > 0) room.CleanAbove(used_segments_max);
  return room;
}

uint64_t StoreCore::FixedMemoryBytes() const {
  return index.memory_bytes() + segments.memory_bytes() + merge_bytes + 4 * state_bytes;
}

// Disk and journal each record how far the other has come, so that an old copy of either is
// refused.
Task StoreCore::WriteSuperblocks() {
  if (journal != nullptr) {
    SP_RETURN_CO(co_await journal->writer().Write());
    superblock.journal.generation = journal->writer().durable_generation();
  }
  ++superblock.generation;
  Buffer block = pool.Allocate(kSuperblockBytes);
  EncodeSuperblock(superblock, block.span());
  // Other load may delay a write, so the first decision on cells takes several.
  constexpr int kSeekProbes = 8;
  const bool may_use_cells = has_cells_flag() && journal == nullptr;
  const bool decides = may_use_cells && !is_only_read && !std::exchange(has_probed_seeks_, true);
  int writes = decides ? kSeekProbes : 1;
  do {
    SP_RETURN_CO(co_await WriteBothCopies(block));
  } while (--writes > 0 && may_seek_);
  const bool used_cells = std::exchange(uses_cells, may_use_cells && !may_seek_);
  if (device.info().rotational && (decides || uses_cells != used_cells)) {
    Log(env::LogLevel::kInfo, uses_cells ? "only claims to rotate: large writes use cells"
                                         : "seeks like a hard disk: large writes use no cells");
  }
  if (journal != nullptr) journal->writer().table().header.disk_generation = superblock.generation;
  may_split = (superblock.extension.features & SuperblockExtension::kSplits) != 0;
  co_return absl::OkStatus();
}

// Virtual disks often only claim to rotate. No head crosses a whole disk as fast as they write.
Task StoreCore::WriteBothCopies(const Buffer& block) {
  Instant began;
  for (int copy = 0; copy < 2; ++copy) {  // never both at once (4.1)
    began = reactor.Now();
    SP_RETURN_CO(
        co_await WriteDevice(device, SuperblockOffset(superblock.size_bytes, copy), block.span()));
  }
  if (reactor.Now() - began < fragments.seek_min * 3) may_seek_ = false;
  co_return absl::OkStatus();
}

void StoreCore::HoldForContents(std::vector<uint32_t>& held, uint32_t segment) {
  if (!held.empty() && held.back() == segment) return;
  held.push_back(segment);
  segments.AddHeld(segments.LocationOf(segment), segments.segment_blocks());
}

void StoreCore::ReleaseContents(std::vector<uint32_t>& held) {
  for (const uint32_t segment : held) {
    segments.DropHeld(segments.LocationOf(segment), segments.segment_blocks());
  }
  held.clear();
}

void StoreCore::ResumeWaiters() {
  resuming_.swap(waiters_);
  resting_ = 0;
  for (const std::coroutine_handle<> h : resuming_) h.resume();
  resuming_.clear();
}

// Who comes from the device may have filled the tree, and nobody has looked since.
Task StoreCore::Await(Index::Hold& hold) {
  if (resuming_.empty()) Wake();
  do {
    if (ok()) co_await Progress();
  } while (ok() && hold.waits());
  co_await Pace();
  co_return failure;
}

Task StoreCore::AwaitSealedLog() {
  const uint64_t sealed = log().last_sealed().number;
  while (ok() && log().durable_number() < sealed) co_await Progress();
  co_return failure;
}

StoreCore::Waiter StoreCore::Pace(uint64_t steps_done) {
  steps_ += steps_done;
  if (!ok() || steps() - turn_began_at_ < kTurnSteps) return {paced_, true};
  return Yield();
}

StoreCore::Waiter StoreCore::Yield() {
  if (!next_turn_.active()) next_turn_.StartIn(Duration());  // a phase may run many times a turn
  return {paced_};
}

void StoreCore::OnNextTurn() {
  turn_began_at_ = steps();
  waiters_.insert(waiters_.begin(), paced_.begin(), paced_.end());
  paced_.clear();
  Wake();
}

}  // namespace storpool::chunkstore
