// A disk and its flash journal as one device (design 4.21). Segments of the log and the index are
// written to slots on the flash, at their usual offsets; journal_mover.h copies them on.
//
// Invariants: a segment's content is its slot if the durable table lists it, else its place on the
// disk. A slot is listed only after its first write, so it never shows the header of its former
// segment. No write to a slot completes before it is listed, and no slot is reused before the table
// has dropped it. What was never written in a segment reads as anything.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/task.h"

namespace storpool::chunkstore {

// Writes both copies of a table, one after the other.
class JournalTableWriter final : private env::DeviceIo {
 public:
  using Done = absl::AnyInvocable<void(const absl::Status&)>;

  JournalTableWriter(env::Device& flash, BufferPool& pool, JournalTable table);
  JournalTable& table() { return table_; }
  const JournalTable& table() const { return table_; }
  uint64_t durable_generation() const { return durable_generation_; }
  // `done` comes once the table is durable as it is now, or newer. Not from within the call.
  void Write(Done done);
  Task Write();

 private:
  void Begin();
  void Submit(int copy);
  void OnDone(const absl::Status& status) override;

  env::Device& flash_;
  JournalTable table_;
  Buffer memory_;
  env::IoSlice slice_;
  uint64_t durable_generation_ = 0;
  std::vector<Done> in_flight_, waiting_;
};

class Journal final : public env::Device {
 public:
  // Reads the table, and checks that it belongs to this disk. All references outlive the journal.
  static Task Load(env::Device& disk, env::Device& flash, BufferPool& pool,
                   const Superblock& superblock, std::unique_ptr<Journal>* journal);
  Journal(env::Device& disk, env::Device& flash, BufferPool& pool, JournalTable table);
  ~Journal() override;

  // A request lies within one segment, or outside all. Only durable writes are supported.
  const env::DeviceInfo& info() const override { return info_; }
  Counters counters() const override { return disk_.counters(); }
  void Queue(env::DeviceIo* io) override;

  env::Device& flash() { return flash_; }
  JournalTableWriter& writer() { return writer_; }
  const JournalHeader& header() const { return writer_.table().header; }
  // The segments that have slots, in the order of those.
  std::vector<uint32_t> Segments() const;
  bool Has(uint32_t segment) const { return slot_of_.contains(segment); }
  bool IsBeingWritten(uint32_t segment) const { return slots_[slot_of_.at(segment)].writes > 0; }
  uint32_t free_slots() const { return free_slots_; }
  // Of the flash, in all copies to the disk so far. They have become zeroes there.
  uint64_t unreadable_bytes() const { return unreadable_bytes_; }

  // Whether a new segment of the index gets a slot.
  void set_takes_index(bool takes) { takes_index_ = takes; }
  // Whether slots are being freed. If so, a full journal slows the log down to that pace; if not,
  // the log goes directly to the disk.
  void SetDraining(bool is_draining);

  // One of these three at a time. The segment must not be written while it is copied; a copy ends
  // early, and changes nothing, once `gives_up` says so.
  Task MoveToDisk(uint32_t segment, const std::function<bool()>& gives_up);
  Task MoveToFlash(uint32_t segment, const std::function<bool()>& gives_up);
  // Frees the slots of segments whose content is not needed, unless they are written again.
  Task Drop(std::vector<uint32_t> segments);

 private:
  struct Request;
  struct Slot {
    uint32_t segment = kNoSegment;
    uint32_t used_bytes = 0;
    uint32_t requests = 0;   // in flight on the flash
    uint32_t writes = 0;     // not completed yet
    bool is_listed = false;  // by the durable table, and by all that are being written
    bool is_of_log = false;
    std::vector<Request*> unlisted;  // writes that have ended and wait for that
  };

  std::optional<uint32_t> SegmentAt(uint64_t offset_bytes) const;
  uint64_t DiskOffsetOf(uint32_t segment) const;
  std::optional<uint32_t> TakeSlot(uint32_t segment);
  void FreeSlot(uint32_t slot);
  // False: it has to wait.
  bool TryWrite(env::DeviceIo* io, uint32_t segment);
  void RetryWrites();
  void Submit(env::DeviceIo* io, uint32_t segment, uint32_t slot);
  void OnFlashDone(Request* request, const absl::Status& status);
  void OnListed(uint32_t slot, const absl::Status& status);
  void Complete(Request* request, const absl::Status& status);
  Task Copy(uint32_t slot, bool to_disk, const std::function<bool()>& gives_up);

  env::Device& disk_;
  env::Device& flash_;
  BufferPool& pool_;
  env::DeviceInfo info_;
  JournalTableWriter writer_;
  std::vector<Slot> slots_;
  absl::flat_hash_map<uint32_t, uint32_t> slot_of_;  // by segment; never iterated
  uint32_t free_slots_ = 0;
  uint32_t next_slot_ = 0;
  bool takes_index_ = false;
  bool is_draining_ = false;
  uint64_t credit_bytes_ = 0;  // that the log may write to a full journal
  uint64_t unreadable_bytes_ = 0;
  absl::Status failure_;
  std::vector<env::DeviceIo*> waiting_;  // writes of the log, in order
  std::vector<std::unique_ptr<Request>> requests_;
  std::vector<Request*> spare_;
};

}  // namespace storpool::chunkstore
