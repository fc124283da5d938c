// Commands come into the shared log in pieces: those that were appended together. Here is how many
// a piece may hold, and what a reader makes of those that it finds.
//
// Invariant: a piece begins behind the last one. So whoever knows the log up to some index finds
// the next command in a piece that begins less than kPieceCommandsMax before it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/replicated_log.h"
#include "lib/env/shared_store.h"

namespace storpool::shared_log {

inline constexpr uint64_t kPieceCommandsMax = 16;  // so that a first look is not too large
inline constexpr size_t kPieceBytesMax = 1 << 20;  // etcd takes 1.5 MiB a request

// The first index at which a piece can begin that has the command behind `index`.
inline uint64_t FirstPieceFor(uint64_t index) {
  return index < kPieceCommandsMax ? 1 : index + 2 - kPieceCommandsMax;
}

struct NewEntries {
  std::vector<env::ReplicatedLog::LogEntry> entries;  // behind `known`, without a gap
  bool gap = false;  // the command behind `known` is no longer there, or not yet
};

// `found`: pieces from FirstPieceFor(known) on, as the store had them at one moment. kDataLoss if
// one cannot be read; kAborted if the log has another history than `known`.
absl::StatusOr<NewEntries> EntriesBehind(const env::ReplicatedLog::Position& known,
                                         const std::vector<env::SharedStore::KeyValue>& found);

}  // namespace storpool::shared_log
