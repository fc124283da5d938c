#include "lib/chunkstore/journal_mover.h"

#include <algorithm>
#include <functional>

namespace storpool::chunkstore {
namespace {

// The index never takes these: one that is written, one that is copied, and two for bursts.
constexpr uint32_t kLogSlots = 4;
// Left for the new segments of tables and checkpoints, when older ones are brought in.
constexpr uint32_t kSpareIndexSlots = 2;

}  // namespace

std::pair<uint64_t, uint32_t> JournalMover::Changes() const {
  return {core_.journal->writer().durable_generation(), core_.segments.free_count()};
}

JournalMover::Work JournalMover::FindWork() {
  using State = SegmentTable::State;
  Journal& journal = *core_.journal;
  const SegmentTable& segments = core_.segments;
  Work work;
  uint32_t index_slots = 0, queued = 0;
  for (const uint32_t number : journal.Segments()) {
    const SegmentTable::Segment& segment = segments[number];
    if (segment.state == State::kFree || segment.state == State::kReleased) {
      work.to_drop.push_back(number);
    } else if (segment.stream == StreamId::kIndex) {
      ++index_slots;
    } else if (segment.state == State::kClosed) {
      ++queued;
      if (journal.IsBeingWritten(number)) {
        work.waits_for_writes = true;
      } else if (!work.to_disk || segment.sequence < segments[*work.to_disk].sequence) {
        work.to_disk = number;
      }
    }
  }
  const uint32_t index_slots_max = journal.header().slots - kLogSlots;
  const bool has_space = index_slots + kSpareIndexSlots < index_slots_max;
  const uint64_t on_disk = std::ranges::count_if(segments.of_index(), [&](uint32_t number) {
    return !journal.Has(number) && segments[number].state != State::kReleased;
  });
  if (has_space && on_disk > 0 && queued == 0) work.to_flash = FindIndexOnDisk(work);
  const uint64_t unit = segments.segment_bytes();
  usage_ = {.size_bytes = journal.header().slots * unit,
            .queued_bytes = queued * unit,
            .index_bytes = index_slots * unit,
            .spilled_bytes = has_space ? 0 : on_disk * unit,
            .unreadable_bytes = journal.unreadable_bytes()};
  journal.set_takes_index(index_slots < index_slots_max);
  journal.SetDraining(queued > 0 || !work.to_drop.empty());
  return work;
}

std::optional<uint32_t> JournalMover::FindIndexOnDisk(Work& work) const {
  for (const uint32_t number : core_.segments.of_index()) {
    if (core_.journal->Has(number) ||
        core_.segments[number].state != SegmentTable::State::kClosed) {
      continue;
    }
    if (!core_.writer(StreamId::kIndex).has_device_requests() &&
        !core_.copy_writer().has_device_requests()) {
      return core_.journal->free_slots() > 1 ? std::optional(number) : std::nullopt;
    }
    work.waits_for_writes = true;
  }
  return std::nullopt;
}

Task JournalMover::Move(uint32_t segment, bool to_disk) {
  const std::function<bool()> gives_up = [this] { return !core_.ok() || core_.closing; };
  const uint64_t location = core_.segments.LocationOf(segment);
  core_.segments.AddReader(location);
  Task move = to_disk ? core_.journal->MoveToDisk(segment, gives_up)
                      : core_.journal->MoveToFlash(segment, gives_up);
  const absl::Status status = co_await move;
  core_.segments.DropReader(location);
  co_return status;
}

Task JournalMover::Run() {
  while (core_.ok() && !core_.closing) {
    const std::pair<uint64_t, uint32_t> seen = Changes();
    const Work work = FindWork();
    const std::optional<uint32_t> to_move = work.to_disk ? work.to_disk : work.to_flash;
    if (work.to_drop.empty() && !to_move) {
      if (work.waits_for_writes) co_await core_.Progress();
      while (!work.waits_for_writes && core_.ok() && !core_.closing && Changes() == seen) {
        co_await core_.Rest();
      }
      continue;
    }
    busy_ = true;
    Task task = work.to_drop.empty() ? Move(to_move.value_or(0), work.to_disk.has_value())
                                     : core_.journal->Drop(work.to_drop);
    const absl::Status status = co_await task;
    busy_ = false;
    core_.FailIf(status).IgnoreError();
    core_.Wake();
    // A slot that is still being read cannot be taken yet, and then nothing has changed.
    if (Changes() == seen) co_await core_.Progress();
  }
  core_.journal->SetDraining(false);
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
