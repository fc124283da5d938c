#include "lib/chunkstore/chunk_store_impl.h"

#include <algorithm>
#include <string>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/reasons.h"

namespace storpool::chunkstore {
namespace {

// How long before clients count as resting. A busy one leaves the log idle, too, each time all its
// writes wait for other disks.
constexpr Duration kRest = Duration::Millis(100);

}  // namespace

ChunkStoreImpl::ChunkStoreImpl(const Options& options, const Superblock& superblock,
                               std::unique_ptr<Journal> journal)
    : core_(options, superblock, *this, *this, std::move(journal)),
      survivors_(core_),
      reader_(core_, defragmenter_),
      scanner_(core_),
      settler_(core_),
      checkpointer_(core_, options.checkpoint_log_bytes),
      reclaimer_(core_),
      cleaner_(core_, survivors_, defragmenter_, rest_defragmenter_, checkpointer_, reclaimer_),
      hand_over_(core_, reader_, checkpointer_, cleaner_,
                 [this](LineageId lineage) {
                   if (events_ != nullptr) events_->OnLine(lineage);
                 }),
      inspector_(core_, checkpointer_, [this](LineageId lineage) { NoteCopyDamage(lineage); }),
      summarizer_(core_),
      counting_(core_.cache),
      idle_timer_(core_.reactor, [this] { OnIdle(); }),
      rest_timer_(core_.reactor, [this] { OnRest(); }),
      stall_timer_(core_.reactor, [this] {
        OnDeviceFailed(absl::DataLossError(
            "no space can be freed, as when many of its records are damaged: replace the disk, or "
            "copy it to a larger one with 'storpool_disk salvage'"));
      }) {
  std::ranges::copy(superblock.cluster, identity_.cluster.begin());
  identity_.disk = DiskId(superblock.disk);
  identity_.store = StoreId(superblock.store);
  identity_.journal = superblock.journal.path();
}

ChunkStoreImpl::~ChunkStoreImpl() { core_.reactor.Unschedule(this); }

void ChunkStoreImpl::Start(Task task) {
  const auto watched = [](StoreCore& core, Task inner) -> Task {
    absl::Status status = co_await inner;
    if (!status.ok()) core.Wake();
    co_return status;
  };
  tasks_.push_back(watched(core_, std::move(task)));
  tasks_.back().Start();
}

uint64_t ChunkStoreImpl::FreeBytes() const {
  const uint64_t usable = core_.room().usable_bytes();
  return usable - std::min(usable, core_.state.stored_bytes() + reserved_bytes_);
}

StoreUsage ChunkStoreImpl::usage() const {
  StoreUsage usage;
  usage.size_bytes = core_.superblock.size_bytes;
  usage.usable_bytes = core_.room().usable_bytes();
  usage.loan_bytes = core_.room().loan_bytes();
  usage.stored_bytes = core_.state.stored_bytes();
  usage.reserved_bytes = reserved_bytes_;
  usage.free_bytes = FreeBytes();
  usage.entries = core_.index.chunks().entries();
  usage.chunks = core_.index.chunks().rows().size();
  usage.index_bytes = core_.index_bytes();
  usage.memory_bytes = core_.FixedMemoryBytes() + core_.cache.memory_bytes();
  usage.steps = core_.steps();
  usage.unreadable_bytes = core_.segments.unreadable_blocks() * kBlockBytes;
  usage.damage_found = core_.damage_found;
  usage.damage_met = core_.damage_met;
  usage.cleaned_bytes = survivors_.freed_bytes();
  usage.move_lookups = survivors_.lookups();
  usage.defragmented_bytes = defragmenter_.written_bytes();
  usage.cells_reused = core_.segments.cells_reused();
  usage.to_clean_bytes = cleaner_.LeftBytes();
  usage.trims_under_way = core_.state.trims_under_way();
  usage.fragmented_bytes = rest_defragmenter_.left_bytes();
  usage.defragmented_at_rest_bytes = rest_defragmenter_.copied_bytes();
  usage.wants_survey = rest_defragmenter_.wants_survey();
  usage.has_defragmenting_work = rest_defragmenter_.has_work();
  return usage;
}

bool ChunkStoreImpl::Reserve(uint64_t bytes) {
  const uint64_t usable = core_.room().usable_bytes();
  const uint64_t taken = core_.state.stored_bytes() + reserved_bytes_;
  if (!core_.ok() || taken > usable || bytes > usable - taken) {
    denied_ = true;
    return false;
  }
  reserved_bytes_ += bytes;
  return true;
}

void ChunkStoreImpl::Overdraw(uint64_t bytes) { reserved_bytes_ += bytes; }

void ChunkStoreImpl::Unreserve(uint64_t bytes) {
  // Entries fetched in a level-out are pending, too, and took what was not promised to them; the
  // reserve that backs no credits stands for them (4.11).
  reserved_bytes_ -= std::min(reserved_bytes_, bytes);
  if (denied_) core_.Wake();
}

void ChunkStoreImpl::TellRoom() {
  if (!denied_ || events_ == nullptr || FreeBytes() < kBlockBytes) return;
  denied_ = false;
  events_->OnRoom();
}

// Repairs need the log, too, so nothing would end this wait. A failed disk leaves its chains.
void ChunkStoreImpl::WatchStall() {
  constexpr Duration kStallMax = Duration::Seconds(5);
  const bool is_stalled = core_.log_waits && core_.ok() && !cleaner_.busy() &&
                          (is_open_ ? core_.segments.unreadable_blocks() > 0 : !PartsAreBusy()) &&
                          core_.segments.free_count() <= core_.room().kept_segments() &&
                          core_.segments.emptied_count() == 0;
  if (is_stalled == stall_timer_.active()) return;
  is_stalled ? stall_timer_.StartIn(kStallMax) : stall_timer_.Stop();
}

void ChunkStoreImpl::OnPhase(env::Phase) {
  core_.log().Poke();
  reader_.Complete();
  core_.ResumeWaiters();
  if (core_.log().has_unsealed()) core_.log().Poke();
  if (checkpointer_.NeedsWake()) core_.Wake();
  WatchStall();
  TellRoom();
  // The last thing, since whoever hears it may destroy the store.
  if (tell_closed_ != nullptr) std::exchange(tell_closed_, nullptr)();
}

// Each leaves what those need who make room: clients the cleaner, the cleaner its checkpoint.
uint32_t ChunkStoreImpl::SegmentsToLeave(const Batch& batch) const {
  const Room room = core_.room();
  if (batch.owner->stream() == StreamId::kIndex) return 0;
  if (batch.owner != &core_.log()) {
    // Survivors may have one of the checkpoint's segments only while it would free none.
    return room.checkpoint_segments - (core_.segments.emptied_count() == 0 ? 1 : 0);
  }
  if (batch.payload_blocks > 0) return room.kept_segments();
  return cleaner_.busy() ? room.cleaning_segments() - 1 : room.checkpoint_segments;
}

std::optional<uint32_t> ChunkStoreImpl::TakeSegment(const Batch& batch) {
  if (batch.owner == &core_.copy_writer()) return checkpointer_.copy().TakeSegment();
  const StreamId stream = batch.owner->stream();
  std::optional<uint32_t> segment;
  if (core_.segments.free_count() > SegmentsToLeave(batch)) segment = core_.segments.Take(stream);
  if (segment) {
    // What is left must not be used up by tables while emptied segments wait for a checkpoint.
    if (core_.is_current() && core_.segments.free_count() < core_.room().checkpoint_segments &&
        core_.segments.emptied_count() > 0 && checkpointer_.is_between_roots()) {
      core_.victims_half_moved = false;
      checkpointer_.Ask();
    }
    core_.Wake();
  } else if (stream == StreamId::kLog) {
    LetLogWait();
  } else if (stream != StreamId::kIndex) {
    core_.victims_half_moved = false;
    const bool frees = core_.segments.emptied_count() > 0 || core_.segments.SparseIndexSegment();
    if (frees && !checkpointer_.busy()) checkpointer_.Ask();
  } else if (!reclaimer_.busy()) {
    OnDeviceFailed(absl::ResourceExhaustedError(
        "no segment is left for its index: enlarge the device, or copy the disk to a larger one "
        "with 'storpool_disk salvage'"));
  }
  cleaner_.Kick();
  return segment;
}

// While clients are faster than the cleaner, the log would take each segment that it frees, and
// large writes would never get cells. Waiting is safe only on a disk with much garbage.
bool ChunkStoreImpl::WaitsForCells(const Batch& batch) const {
  if (!cleaner_.busy() || batch.cells.offered() <= core_.segments.cells().free_count())
    return false;
  const Room room = core_.room();
  return core_.segments.free_count() <= room.kept_segments() &&
         core_.segments.cells().held_segments() < room.spare_segments();
}

bool ChunkStoreImpl::MaySeal(const Batch& batch) {
  if (batch.owner != &core_.log()) return true;
  if (!checkpointer_.HoldsLog() && !settler_.HoldsLog() && !WaitsForCells(batch)) return true;
  LetLogWait();
  return false;
}

void ChunkStoreImpl::LetLogWait() {
  if (!std::exchange(core_.log_waits, true)) core_.Wake();
}

void ChunkStoreImpl::BeforeSeal(Batch& batch) {
  if (batch.owner != &core_.log()) return;
  std::vector<ChainState*>& dirty = core_.state.dirty();
  while (!dirty.empty()) {  // W travels with later records (5.3d)
    ChainState& chain = *dirty.back();
    if (chain.applied > chain.written) {
      if (!batch.HasRoom(DescriptorWriter::RecordBytes(sizeof(VersionRecord)), 0, kBatchBlocksMax))
        return;
      VersionRecord record;
      record.chain = chain.record.chain.raw();
      record.version = chain.applied.raw();
      batch.writer.AddFixed(RecordKind::kCommitted, record);
      chain.written = chain.applied;
      if (chain.marked_in <= core_.log().durable_number()) {
        chain.proven = std::exchange(chain.marked, chain.applied);
        chain.marked_in = core_.log().last_sealed().number + 1;
      }
    }
    chain.listed_dirty = false;
    dirty.pop_back();
  }
}

// A pending entry in a cell keeps an old segment from being cleaned, so when space is short only a
// small part of the garbage may be held up like that. Survivors that fill free cells empty their
// victim without taking a segment.
void ChunkStoreImpl::TakeCells(Batch& batch) {
  const uint32_t free = core_.segments.free_count();
  if (batch.owner == &core_.log()) {
    const Room room = core_.room();
    cleaner_.NoteCellsAsked(batch.cells.offered());
    batch.cells.Take(core_.segments, free > room.kept_segments(),
                     free > room.hurry_segments() ? UINT32_MAX : room.spare_segments());
  } else {
    batch.cells.Take(core_.segments, core_.has_spare_segments(), UINT32_MAX);
  }
  if (core_.segments.free_count() == free) return;
  cleaner_.Kick();
  core_.Wake();
}

uint64_t ChunkStoreImpl::TakeSequences(uint32_t count) {
  const uint64_t first = core_.next_sequence;
  core_.next_sequence += count;
  return first;
}

void ChunkStoreImpl::OnSealed(Batch& batch) {
  if (batch.owner == &core_.log()) {
    core_.log_waits = false;
    if (batch.payload_blocks > 0) {
      OnClientsWrote(uint64_t{batch.payload_blocks} * kBlockBytes);
      settler_.Gather(FreeBytes());
    }
    ApplyBatch(batch);
  } else if (batch.owner->stream() != StreamId::kIndex) {
    survivors_.OnSealed(batch);
  } else if (batch.payload_blocks == 0) {
    const bool is_copy = batch.owner == &core_.copy_writer();
    core_.HoldForContents(is_copy ? core_.copy_segments : core_.contents_segments,
                          batch.owner->segment());
  }
}

void ChunkStoreImpl::OnClientsWrote(uint64_t bytes) {
  const bool was_heavy = core_.load.is_heavy();
  core_.clients_write = true;
  core_.load.Add(bytes, core_.reactor.Now());
  if (was_heavy && !core_.load.is_heavy()) cleaner_.Kick();
}

// By the same function as in replay.
void ChunkStoreImpl::ApplyBatch(const Batch& batch) {
  checkpointer_.logged().Add(batch.header);
  RecordReader reader(batch.descriptor(), batch.header);
  Record record;
  uint64_t location = batch.payload_location;
  uint32_t block = 0;
  while (reader.Next(&record)) {
    core_.state.Apply(record, location, MemoryLocation(batch.slot, block), false);
    location += uint64_t{record.payload_blocks} * kUnitsPerBlock;
    block += record.data_blocks();
    checkpointer_.logged().Add(record);
  }
  SP_CHECK(reader.status().ok());
}

// Most batches of the log have nobody in the store waiting for them, and a Wake would cost a turn.
void ChunkStoreImpl::OnBatchDurable(Batch& batch) {
  const bool is_of_log = batch.owner == &core_.log();
  if (!is_of_log || !core_.all_rest() || core_.log().has_unsealed() || denied_) core_.Wake();
  if (!is_of_log) {
    if (batch.owner->stream() != StreamId::kIndex) survivors_.OnDurable(batch);
    return;
  }
  for (const BatchCells::Part& cell : batch.cells.taken()) {
    core_.segments.DropHeld(cell.location, cell.blocks);
  }
  if (batch.forced) witnessed_ = batch.header.number;
  idle_timer_.StartIn(kIdle);
  if (batch.payload_blocks > 0) rest_timer_.StartIn(kRest);
  if (batch.last_position == 0) return;
  FailIfRolledBack(batch.last_position);  // first, so that no replica goes on with a new name
  if (!core_.ok()) return;
  if (events_ != nullptr) events_->OnDurable(batch.last_position);
  hand_over_.OnDurable(batch.last_position);
}

// The log has fallen idle: the newest data gets its witness (S4), and W its record.
void ChunkStoreImpl::OnIdle() {
  if (!core_.ok() || core_.closing) return;
  if (!core_.log().idle()) {
    idle_timer_.StartIn(kIdle);
    return;
  }
  settler_.EndGathering();
  if (witnessed_ < core_.log().durable_number() || !core_.state.dirty().empty()) AppendWitness();
  cleaner_.Kick();
}

void ChunkStoreImpl::OnRest() {
  if (!core_.ok() || core_.closing) return;
  if (core_.log().has_unsealed()) {
    rest_timer_.StartIn(kRest);
    return;
  }
  core_.clients_write = false;
  core_.load = {};
  if (cleaner_.busy()) core_.Wake();
  cleaner_.Kick();
}

void ChunkStoreImpl::AppendWitness() {
  core_.log().OpenFor(0, 0).forced = true;
  core_.Wake();
}

void ChunkStoreImpl::OnDeviceFailed(const absl::Status& status) {
  core_.Wake();
  if (!core_.ok()) return;
  const std::string id = std::to_string(identity_.disk.value());
  core_.failure = About({kinds::kDisk, id}, WithContext("disk " + id + " failed", status));
  if (absl::IsCancelled(status) || absl::IsAborted(status) || NeedsIndexRepair(status)) {
    core_.failure = status;
  } else {
    core_.Log(env::LogLevel::kError,
              "failed: " + status.ToString(absl::StatusToStringMode::kWithNoExtraData));
  }
  for (const auto& writer : core_.writers()) writer->Fail();
  idle_timer_.Stop();
  if (events_ != nullptr) events_->OnFailed(core_.failure);
}

std::optional<std::string> ChunkStoreImpl::Note(const std::string& key) const {
  const auto it = core_.state.notes().find(key);
  if (it == core_.state.notes().end()) return std::nullopt;
  return it->second;
}

void ChunkStoreImpl::UpgradeFormat() {
  if (core_.closing || std::exchange(core_.writes_extended, true)) return;
  core_.Log(env::LogLevel::kInfo, "changing to format " + std::to_string(kFormatVersionMax));
  NoteOlderLines();
  checkpointer_.Ask();
  Start(digester_.Run());
}

void ChunkStoreImpl::AllowCells() {
  if (core_.closing || std::exchange(core_.allows_cells, true)) return;
  UpgradeFormat();
  checkpointer_.Ask();
}

void ChunkStoreImpl::Close(absl::AnyInvocable<void(absl::Status)> done) {
  core_.closing = true;
  idle_timer_.Stop();
  Start(RunClose(std::move(done)));
  core_.Wake();
}

bool ChunkStoreImpl::PartsAreBusy() {
  return cleaner_.busy() || checkpointer_.busy() || reclaimer_.busy() || settler_.busy() ||
         hand_over_.busy() || inspector_.busy() || summarizer_.busy() || lookups_.busy() ||
         journal_mover_.busy() || defragmenter_.busy() || rest_defragmenter_.busy();
}

Task ChunkStoreImpl::RunClose(absl::AnyInvocable<void(absl::Status)> done) {
  co_await core_.Progress();
  absl::Status status;
  while (core_.ok() && status.ok() && (PartsAreBusy() || !core_.log().idle())) {
    cleaner_.Kick();
    if (core_.log_waits && !PartsAreBusy() && core_.log().under_way() == 0) {
      status = absl::ResourceExhaustedError("disk " + std::to_string(identity_.disk.value()) +
                                            " is full: what it was given last is not on it");
    } else {
      co_await core_.Progress();
    }
  }
  if (!core_.ok()) status = core_.failure;
  if (status.ok()) status = co_await settler_.SettleCached();
  if (status.ok()) status = co_await checkpointer_.AskAndWait();
  if (status.ok()) {
    AppendWitness();
    core_.log().OpenFor(0, 0).ends_segment = true;  // So the next opening need not search the rest.
    while (core_.ok() && (!core_.log().idle() || PartsAreBusy())) co_await core_.Progress();
    status = core_.failure;
  }
  while (!reader_.idle() || !core_.page_reader.idle()) co_await core_.Progress();
  tell_closed_ = [done = std::move(done), status]() mutable { done(status); };
  co_return status;
}

}  // namespace storpool::chunkstore
