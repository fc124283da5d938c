// From a superblock to a store that serves: docs/internals/disk-format.md sections 6 and 7.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/chunk_store_impl.h"
#include "lib/chunkstore/index_repair.h"
#include "lib/chunkstore/recovery.h"

namespace storpool::chunkstore {
namespace {

// Until the backlog is settled what it replaces counts as stored, and a disk that is nearly full
// has no room. There so much reading is worth waiting for.
constexpr uint64_t kNearlyFullFreeBytes = uint64_t{4} << 30;
constexpr uint64_t kPagesAtOpen = 2048;
constexpr uint64_t kPagesAtOpenRotational = 8;

// Adds the blocks that the tree refers to.
Task AuditTree(StoreCore& core, PlaceAudit& audit) {
  KeyRange rest{PatchKey(), LastKeyOfChunk(kSerialMax)};
  const auto add = [&](const Patch& patch) {
    for (const uint32_t i : BlocksOf(patch.mask)) {
      if (!patch.entries[i].is_hole()) audit.Refer(patch.entries[i].location(), 1, 1);
    }
    rest.first = patch.key.Next();
    return true;
  };
  for (Index::Hold hold(core.cache); !core.index.tree().Walk(rest, hold, add);) {
    SP_RETURN_CO(co_await core.Await(hold));
  }
  co_return absl::OkStatus();
}

}  // namespace

Task ChunkStoreImpl::Open(uint32_t* percent) {
  const bool older_format = !core_.is_current();
  SP_RETURN_CO(co_await Recover(percent));
  SP_RETURN_CO(co_await CatchUp(older_format));
  SP_RETURN_CO(co_await WriteFirstBatch());
  if (core_.is_extended() && !core_.is_only_read) Start(digester_.Run());
  Start(overwrite_watch_.Run());
  const uint64_t pages = core_.page_reader.pages_read() +
                         (core_.index_is_rotational() ? kPagesAtOpenRotational : kPagesAtOpen);
  while (core_.ok() && settler_.busy() && core_.page_reader.pages_read() < pages &&
         usage().free_bytes < kNearlyFullFreeBytes) {
    co_await core_.Progress();
  }
  if (percent != nullptr) *percent = 100;
  is_open_ = true;
  co_return core_.failure;
}

Task ChunkStoreImpl::Recover(uint32_t* percent) {
  while (!core_.segments.MakeSomeRows()) co_await core_.Pace(kTurnSteps);
  core_.page_reader.LimitLiveMaps();
  Recovery recovery(core_, percent);
  const auto start_index = [this] {
    Start(checkpointer_.Run());
    Start(settler_.Run());
  };
  const bool current = core_.is_current();
  const bool is_audited = core_.checks_places && current && core_.repair == Repair::kNone;
  PlaceAudit* const audit = is_audited ? &core_.segments.StartAudit() : nullptr;
  SP_RETURN_CO(co_await recovery.WalkIndex());
  if (current) SP_RETURN_CO(co_await recovery.ApplyIndex());
  if (is_audited) SP_RETURN_CO(co_await AuditTree(core_, *audit));
  SP_RETURN_CO(co_await recovery.WalkLog());
  // Found now, or by a recovery that was cut off before its note was durable.
  damaged_ = recovery.damaged() || (core_.superblock.flags & Superblock::kDamaged) != 0;
  if (!current) {
    core_.Log(env::LogLevel::kInfo, absl::StrCat("is changed to format ", kFormatVersion));
    SP_RETURN_CO(co_await recovery.ListSurelyFreeSegments());
    SP_RETURN_CO(co_await BeginIncarnation(recovery));
    start_index();
    SP_RETURN_CO(co_await recovery.ApplyIndex());
  }
  SP_RETURN_CO(co_await recovery.ListFreeSegments());
  if (current && core_.repair != Repair::kNone) {
    SP_RETURN_CO(co_await RepairIndex(core_, recovery.checkpoint_order()));
  }
  SP_RETURN_CO(co_await recovery.ApplyLog(&checkpointer_.logged()));
  SP_RETURN_CO(co_await recovery.ListUsedSegments());
  settler_.EndReplay();
  recovered_chains_ = core_.state.CopyChains();
  recovered_chains_.erase(kCopyChain);
  LoadDamage();
  if (current) SP_RETURN_CO(co_await BeginIncarnation(recovery));
  SP_RETURN_CO(co_await Enlarge());
  if (core_.journal != nullptr && !core_.is_only_read) Start(journal_mover_.Run());
  if (current) start_index();
  Start(reclaimer_.Run());
  co_return absl::OkStatus();
}

// What a killed process had under way may stand in the drive's cache only: from here on we rely on
// it (5.3a).
Task ChunkStoreImpl::BeginIncarnation(const Recovery& recovery) {
  SP_RETURN_CO(co_await FlushDevice(core_.device));
  Superblock& s = core_.superblock;
  if (damaged_) s.flags |= Superblock::kDamaged;
  identity_.incarnation = Incarnation(++s.incarnation);
  // A table of a life that has left no root must not pass for one of this life.
  core_.next_table = std::max(core_.next_table, s.incarnation << 32);
  for (int i = 0; i < kStreams; ++i) {
    core_.writer(static_cast<StreamId>(i)).Begin(recovery.EndOf(static_cast<StreamId>(i)));
  }
  co_return co_await core_.WriteSuperblocks();
}

// The copy at the new end comes first: that is where it is looked for if the other one is torn.
Task ChunkStoreImpl::Enlarge() {
  Superblock larger = core_.superblock;
  if (!GrowGeometry(core_.device.info(), &larger)) co_return absl::OkStatus();
  const Buffer block = core_.pool.Allocate(kSuperblockBytes);
  EncodeSuperblock(larger, block.span());
  SP_RETURN_CO(
      co_await WriteDevice(core_.device, SuperblockOffset(larger.size_bytes, 1), block.span()));
  core_.Log(env::LogLevel::kInfo, absl::StrCat("grows from ", core_.superblock.size_bytes, " to ",
                                               larger.size_bytes, " bytes"));
  core_.superblock = larger;
  SP_RETURN_CO(co_await core_.WriteSuperblocks());
  core_.segments.Grow(larger.segments);
  co_return absl::OkStatus();
}

// Those who read go by a line that does not know what it has forgotten. Pages of format 1 in
// removed layers may name places that are used again since: they must not get into a checkpoint.
// After many crashes in a row a checkpoint frees what they used, and pins what was accepted, too.
Task ChunkStoreImpl::CatchUp(bool older_format) {
  Start(cleaner_.Run());
  Start(hand_over_.RunLines());
  Start(hand_over_.RunDropped());
  core_.Wake();
  for (const auto& [lineage, line] : core_.state.lines().all()) {
    if (!older_format && !core_.state.lines().HasForgottenTooEarly(lineage)) continue;
    while (core_.ok() && !hand_over_.HasPassed(lineage)) co_await core_.Progress();
  }
  SP_RETURN_CO(co_await checkpointer_.CatchUp());
  cleaner_.Kick();
  co_return core_.failure;
}

// It pins what recovery has accepted.
Task ChunkStoreImpl::WriteFirstBatch() {
  StreamWriter& log = core_.log();
  RecoveredRecord record;
  for (int i = 0; i < kStreams; ++i) {
    record.ends[i] = core_.writer(static_cast<StreamId>(i)).last_sealed();
  }
  OpenLog(sizeof record, 0).writer.AddFixed(RecordKind::kRecovered, record);
  if (damaged_) AppendDamage();
  NoteCopyDamageOfRecovery();
  core_.Wake();
  while (core_.ok() && !log.idle()) co_await core_.Progress();
  witnessed_ = log.durable_number();
  if (!core_.ok() || !damaged_) co_return core_.failure;
  // The note says it now. Only the checkpointer may write superblocks from here on.
  core_.superblock.flags &= static_cast<uint16_t>(~Superblock::kDamaged);
  co_return co_await checkpointer_.AskAndWait();
}

Task ChunkStoreImpl::Abandon(absl::Status why) {
  OnDeviceFailed(why);
  const auto is_quiet = [this] {
    if (std::ranges::any_of(core_.writers(), &StreamWriter::has_device_requests)) return false;
    return core_.page_reader.idle() && std::ranges::all_of(tasks_, &Task::done);
  };
  while (!is_quiet()) co_await core_.Progress();
  co_return why;
}

}  // namespace storpool::chunkstore
