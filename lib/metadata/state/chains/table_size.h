// How many chains a table gets, when it is made and when it is split (design 5, 5.12).
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// The least disk space per mirror of an automatically sized default table. Each mirror ties up a
// few MiB as credit, which must stay a small part of a disk.
inline constexpr uint64_t kBytesPerMirrorMin = 16 * kCreditPieceBytesMax;

// What a command has to name for the table that it makes. The leader asks before it proposes; Apply
// only takes the number, so this may change from release to release.
// 0: it makes no table, as things are now, or the cluster's level knows only tables of 64.
uint32_t TableChainsFor(const Records& r, const Command& command);

// The size to which the table should be split next; its present size if it should not. That is as
// many chains as were requested, or else as a new table would get, as far as the disks that hold it
// now can take them.
uint32_t NextChainCount(const Records& r, const Table& table);

// Whether the operator may request that many chains for a table of this placement. Runs in Apply.
absl::Status CheckChainCount(const Records& r, const Table& place, uint32_t chains);

}  // namespace storpool::metadata
