// The level of a cluster says how new every program is that may run in it. What older programs do
// not know waits until the operator has raised the level: commands in the log of metadata, and
// whatever follows from them (docs/reference/compatibility.md).
#pragma once

#include <cstdint>

namespace storpool::model {

// Where a cluster begins. A program that names no level knows this one.
inline constexpr uint32_t kClusterLevelMin = 1;
// The highest that this program knows. What each brings: lib/metadata/state/command_level.cc.
inline constexpr uint32_t kClusterLevelMax = 4;
// From here on every node compares and writes, and metadata keeps what iSCSI needs.
inline constexpr uint32_t kIscsiLevel = 3;
// What lib/csi needs: exclusive attachments, their first generations, snapshots of several writers,
// changed blocks, clones that free themselves.
inline constexpr uint32_t kContainersLevel = 3;
// Disaster recovery: its log commands and frames, and disk format 3.
inline constexpr uint32_t kRecoveryLevel = 4;

}  // namespace storpool::model
