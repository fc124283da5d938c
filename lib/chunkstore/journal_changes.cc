#include "lib/chunkstore/journal_changes.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/chunk_store_impl.h"
#include "lib/chunkstore/journal.h"

namespace storpool::chunkstore {
namespace {

struct JournalDevices {
  env::Device& disk;
  env::Device& flash;
  BufferPool& pool;
};

Detached RunJournalChange(Task task, absl::AnyInvocable<void(absl::Status)> done) {
  done(co_await task);
}

Task RewriteSuperblocks(JournalDevices devices, Superblock superblock) {
  ++superblock.generation;
  const Buffer block = devices.pool.Allocate(kSuperblockBytes);
  EncodeSuperblock(superblock, block.span());
  for (int copy = 0; copy < 2; ++copy) {
    const uint64_t offset = SuperblockOffset(superblock.size_bytes, copy);
    SP_RETURN_CO(co_await WriteDevice(devices.disk, offset, block.span()));
  }
  co_return absl::OkStatus();
}

absl::Status SetJournalPath(const std::string& path, JournalLink& link) {
  if (path.empty() || path.size() > JournalLink::kPathBytesMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("the path of a journal has 1 to ", JournalLink::kPathBytesMax, " bytes"));
  }
  std::ranges::fill(link.path_text, 0);
  std::ranges::copy(path, link.path_text);
  link.path_bytes = static_cast<uint32_t>(path.size());
  return absl::OkStatus();
}

Task RunAddJournal(JournalDevices devices, std::string path, uint64_t id, bool only_check) {
  Superblock s;
  SP_RETURN_CO(co_await ReadSuperblocks(devices.disk, devices.pool, &s));
  if (s.has_journal() && !only_check) {
    co_return absl::AlreadyExistsError("it has the journal " + s.journal.path());
  }
  if (s.format_version < kFormatVersionMax && s.incarnation != 0) {
    co_return absl::FailedPreconditionError(
        "a disk in use takes a journal from feature level 4: return it to its node, and run "
        "'storpoolctl metadata level raise' first");
  }
  absl::StatusOr<JournalTable> table = MakeJournalTable(s, devices.flash.info(), id);
  SP_RETURN_CO(table.status());
  SP_RETURN_CO(SetJournalPath(path, s.journal));
  if (only_check) co_return absl::OkStatus();
  JournalTableWriter writer(devices.flash, devices.pool, *std::move(table));
  SP_RETURN_CO(co_await writer.Write());
  s.format_version = kFormatVersionMax;
  s.extension.features |= SuperblockExtension::kKnownFeatures;
  s.journal.id = id;
  s.journal.generation = writer.durable_generation();
  co_return co_await RewriteSuperblocks(devices, s);
}

Task LoadOwnJournal(JournalDevices devices, Superblock* s, std::unique_ptr<Journal>* journal) {
  SP_RETURN_CO(co_await ReadSuperblocks(devices.disk, devices.pool, s));
  if (!s->has_journal()) co_return absl::FailedPreconditionError("it has no journal");
  co_return co_await Journal::Load(devices.disk, devices.flash, devices.pool, *s, journal);
}

Task RunRenameJournal(JournalDevices devices, std::string path) {
  Superblock s;
  std::unique_ptr<Journal> journal;
  SP_RETURN_CO(co_await LoadOwnJournal(devices, &s, &journal));
  SP_RETURN_CO(SetJournalPath(path, s.journal));
  SP_RETURN_CO(co_await RewriteSuperblocks(devices, s));
  // Only now: the former path may name a range that a larger journal does not fit.
  const absl::StatusOr<JournalTable> largest = MakeJournalTable(s, devices.flash.info(), 0);
  JournalTable& table = journal->writer().table();
  if (!largest.ok() || largest->header.slots <= table.header.slots) co_return absl::OkStatus();
  table.header.slots = largest->header.slots;
  table.segments.resize(table.header.slots, kNoSegment);
  co_return co_await journal->writer().Write();
}

// From the end, so that it is recognized as a journal until nothing else is left.
Task EraseJournal(JournalDevices devices, uint64_t size_bytes,
                  std::function<void(uint64_t left_bytes)> progress) {
  const Buffer zeroes = devices.pool.AllocateZeroed(kRequestBytesMax);
  for (uint64_t end = size_bytes; end > 0;) {
    const uint64_t at = (end - 1) / zeroes.size() * zeroes.size();
    if (at == 0) SP_RETURN_CO(co_await FlushDevice(devices.flash));
    DeviceWait write(devices.flash, env::DeviceIo::Op::kWrite, at, zeroes.span().first(end - at));
    write.durable = at == 0;
    SP_RETURN_CO(co_await write);
    progress(end = at);
  }
  co_return absl::OkStatus();
}

Task RunRemoveJournal(JournalDevices devices, JournalRemoval* removal) {
  Superblock s;
  std::unique_ptr<Journal> journal;
  SP_RETURN_CO(co_await LoadOwnJournal(devices, &s, &journal));
  const std::vector<uint32_t> segments = journal->Segments();
  const uint64_t size_bytes = journal->header().size_bytes();
  const uint64_t all_bytes = segments.size() * s.segment_bytes + size_bytes;
  const std::function<void(uint64_t)> tell = [=](uint64_t left_bytes) {
    if (removal->progress) removal->progress(all_bytes - left_bytes, all_bytes);
  };
  const std::function<bool()> is_lossy = [&] {
    return !removal->accepts_loss && journal->unreadable_bytes() > removal->unreadable_bytes;
  };
  // It goes on after a loss, so that the whole of it can be named.
  for (size_t i = 0; i < segments.size(); ++i) {
    SP_RETURN_CO(co_await journal->MoveToDisk(segments[i], is_lossy));
    removal->unreadable_bytes = journal->unreadable_bytes();
    tell(all_bytes - (i + 1) * s.segment_bytes);
  }
  if (removal->unreadable_bytes > 0 && !removal->accepts_loss) {
    co_return absl::DataLossError("a part of its journal cannot be read");
  }
  s.extension.features &= ~SuperblockExtension::kJournal;
  SP_RETURN_CO(co_await RewriteSuperblocks(devices, s));
  removal->erased = co_await EraseJournal(devices, size_bytes, tell);
  co_return absl::OkStatus();
}

}  // namespace

void AddJournal(JournalChange c, std::string path, uint64_t id, bool only_check) {
  RunJournalChange(RunAddJournal({c.disk, c.flash, c.pool}, std::move(path), id, only_check),
                   std::move(c.done));
}

void RenameJournal(JournalChange c, std::string path) {
  RunJournalChange(RunRenameJournal({c.disk, c.flash, c.pool}, std::move(path)), std::move(c.done));
}

void RemoveJournal(JournalChange c, JournalRemoval& removal) {
  RunJournalChange(RunRemoveJournal({c.disk, c.flash, c.pool}, &removal), std::move(c.done));
}

}  // namespace storpool::chunkstore
