// Adds a flash journal to a disk whose store is closed, and removes it (design 4.21).
//
// Invariant: after a crash at any point the disk opens with all its data, with or without the
// journal as its superblocks say, and the change can be repeated.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/base/buffer.h"
#include "lib/env/device.h"

namespace storpool::chunkstore {

// All references stay valid until `done`. That comes from a completion of one of the devices, which
// must therefore not be destroyed in it.
struct JournalChange {
  env::Device& disk;
  env::Device& flash;
  BufferPool& pool;
  absl::AnyInvocable<void(absl::Status)> done;
};

// Overwrites the flash. The disk must have no journal, and be unused or of format 3. `id` is
// random. With `only_check` nothing is written, and the disk may have a journal.
void AddJournal(JournalChange change, std::string path, uint64_t id, bool only_check = false);
// Records a new path of the disk's journal, and uses the space by which the flash has grown.
// kFailedPrecondition: the flash does not hold that.
void RenameJournal(JournalChange change, std::string path);

struct JournalRemoval {
  bool accepts_loss = false;  // otherwise kDataLoss, and the journal stays, if any is unreadable
  std::function<void(uint64_t done_bytes, uint64_t all_bytes)> progress = {};
  // Results.
  uint64_t unreadable_bytes = 0;
  absl::Status erased = {};  // A flash that cannot be written does not keep the disk from going on.
};
// Copies all that the journal holds to the disk, and overwrites it. `removal` outlives `done`.
void RemoveJournal(JournalChange change, JournalRemoval& removal);

}  // namespace storpool::chunkstore
