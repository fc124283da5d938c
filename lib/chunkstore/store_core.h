// What the parts of a store share: the device and its streams, all that is known in memory, and the
// ways to wait.
//
// Always holds: work beside I/O is done by coroutines, which look at each Wake whether they can go
// on; so whoever changes what another may wait for calls Wake, and nobody calls it otherwise.
#pragma once

#include <coroutine>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "absl/strings/string_view.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/journal.h"
#include "lib/chunkstore/page_reader.h"
#include "lib/chunkstore/room.h"
#include "lib/chunkstore/state/store_state.h"
#include "lib/chunkstore/stream_writer.h"
#include "lib/chunkstore/task.h"
#include "lib/chunkstore/write_load.h"

namespace storpool::chunkstore {

class StoreCore {
 public:
  // Suspends a coroutine, unless `ready`, until its list is resumed.
  struct Waiter {
    std::vector<std::coroutine_handle<>>& list;
    bool ready = false;
    bool await_ready() const { return ready; }
    void await_suspend(std::coroutine_handle<> h) { list.push_back(h); }
    void await_resume() const {}
  };

  // `hook` calls ResumeWaiters.
  StoreCore(const ChunkStore::Options& options, const Superblock& read, StreamHost& host,
            env::PhaseHook& hook, std::unique_ptr<Journal> loaded_journal = nullptr);

  StreamWriter& writer(StreamId stream) const { return *writers_[static_cast<size_t>(stream)]; }
  StreamWriter& log() const { return writer(StreamId::kLog); }
  // For the second copy of checkpoints: index batches in segments of their own.
  StreamWriter& copy_writer() const { return *writers_[kStreams]; }
  std::span<const std::unique_ptr<StreamWriter>> writers() const { return writers_; }
  bool ok() const { return failure.ok(); }
  // False while a disk of an older format is being opened.
  bool is_current() const { return superblock.format_version >= kFormatVersion; }
  bool is_extended() const { return superblock.format_version == kFormatVersionMax; }
  bool has_cells_flag() const {
    return (superblock.extension.features & SuperblockExtension::kCells) != 0;
  }
  bool index_is_rotational() const { return device.info().rotational && journal == nullptr; }
  void Fail(const absl::Status& status) { host_.OnDeviceFailed(status); }
  // The same, if it is an error; returns the store's status.
  absl::Status FailIf(const absl::Status& status);
  void Log(env::LogLevel level, absl::string_view text) const;
  // False if the damage at this location is known already.
  bool RememberDamage(uint64_t location);
  void MeetDamage(uint64_t location) { damage_met += RememberDamage(location); }
  // A log that waits cannot be closed without the work that it waits for.
  bool stopping() const { return closing && !log_waits; }
  Room room() const;
  // Whether survivors may take a segment without a round of cleaning first.
  bool has_spare_segments() const { return segments.free_count() >= room().low_segments(); }
  uint64_t index_bytes() const;
  // All but the cache.
  uint64_t FixedMemoryBytes() const;
  Task WriteSuperblocks();
  // A segment has contents of the newest root, or of the one being written.
  void HoldForContents(std::vector<uint32_t>& held, uint32_t segment);
  void ReleaseContents(std::vector<uint32_t>& held);

  void Wake() { reactor.Schedule(env::Phase::kBatch, &hook_); }
  void ResumeWaiters();
  // Until the next Wake.
  Waiter Progress() { return {waiters_}; }
  // The same for a part that has nothing to do, and gets no work by the log becoming durable.
  Waiter Rest() {
    ++resting_;
    return Progress();
  }
  bool all_rest() const { return waiters_.size() == resting_; }
  // After a call of the index has said no: until it is worth trying again.
  Task Await(Index::Hold& hold);
  // Until the device has what the log has sealed so far, and the index may name.
  Task AwaitSealedLog();
  // Counts work, and goes on in the next turn if this one has had its part.
  Waiter Pace(uint64_t steps = 0);
  // Goes on in the next turn, however little this one has done.
  Waiter Yield();
  uint64_t steps() const { return index.steps() + steps_; }

  const std::unique_ptr<Journal> journal;  // may be null
  env::Device& device;                     // the journal, if there is one
  env::Reactor& reactor;
  BufferPool& pool;
  const uint64_t budget_bytes;
  const std::shared_ptr<SharedBudget> shared_budget;  // may be null
  const bool is_only_read;
  const bool checks_places;
  const uint32_t used_segments_max;
  const Repair repair;
  const IndexLimits limits;
  const FragmentLimits fragments;
  Superblock superblock;
  SegmentTable segments;
  PageReader page_reader;
  PageCache cache;
  Index index;
  StoreState state;

  absl::Status failure;
  RepairReport repairs;
  WriteLoad load;
  bool writes_extended = is_extended();  // the next checkpoint is of format 3
  bool may_split = false;                // both superblocks announce such records
  bool allows_cells = has_cells_flag();  // the next checkpoint sets that flag
  bool uses_cells = false;               // both superblocks have it, and the disk is no hard disk
  bool closing = false;
  bool log_waits = false;           // for a segment, a checkpoint or the backlog
  bool clients_write = false;       // the log has had payload a moment ago
  bool victims_half_moved = false;  // with no room to spare, so no checkpoint may begin
  uint64_t next_sequence = 1;       // log-wide
  uint64_t next_table = 1;
  uint64_t table_bytes = 0;   // on the device
  uint64_t state_bytes = 0;   // of chains, lines and notes, when they were last written
  uint64_t merge_bytes = 0;   // the most memory that merges have had
  uint64_t gap_bytes = 0;     // that joined reads under way read along
  uint64_t damage_found = 0;  // see StoreUsage
  uint64_t damage_met = 0;    // likewise
  std::vector<uint32_t> contents_segments;  // of the last root; held as a whole
  std::vector<uint32_t> copy_segments;      // likewise, of its second copy
  // Tables that were read by their parity and are to be written anew: their numbers, and where on
  // the device the damaged page is. Then those places, until a scrub has told of them.
  std::map<uint64_t, uint64_t> tables_to_mend;
  std::vector<uint64_t> mended_pages;

 private:
  std::map<uint64_t, uint64_t> damage_;  // the sequence of its segment, by location
  Task WriteBothCopies(const Buffer& block);
  void OnNextTurn();

  StreamHost& host_;
  env::PhaseHook& hook_;
  env::LogSink& log_sink_;
  std::unique_ptr<StreamWriter> writers_[kStreams + 1];
  std::vector<std::coroutine_handle<>> waiters_;
  size_t resting_ = 0;  // of those
  std::vector<std::coroutine_handle<>> paced_;
  std::vector<std::coroutine_handle<>> resuming_;
  env::Timer next_turn_;
  bool may_seek_ = device.info().rotational;
  bool has_probed_seeks_ = false;
  uint64_t steps_ = 0;
  uint64_t turn_began_at_ = 0;  // in steps
};

}  // namespace storpool::chunkstore
