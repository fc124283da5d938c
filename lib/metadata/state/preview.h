// Applies a command for a moment, with the steps that the leader and its peers would add to finish
// it: snapshots are sealed, moves switched, and detached devices closed and fenced.
//
// Invariants: afterwards the records are as before, and nobody has heard of a change. Only what the
// command has touched is finished. No data is copied or freed, and no time passes.
#pragma once

#include <span>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

struct PreviewReaders {
  // Gets the keys of all records that the command changes. It must keep no pointer to a record.
  using Read = absl::FunctionRef<void(const std::vector<FormerState>& changes)>;
  Read after;
  Read before;  // is called second
};

// `earlier` are on their way into the log, and come first. Calls no reader if the command fails.
absl::Status Preview(Records& r, std::span<const Command> earlier, const Command& command,
                     const PreviewReaders& readers);

}  // namespace storpool::metadata
