// How far everything jumps when metadata is restored from a backup, so that it lies above what was
// given out after the backup was made: far above a year of changes, far below the counters' ends
// (R22).
#pragma once

#include <cstdint>

#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

inline constexpr uint32_t kEpochJump = 1 << 16;
inline constexpr uint32_t kGenerationJump = 1 << 24;
inline constexpr uint32_t kLineVersionJump = 1 << 20;
inline constexpr uint64_t kIdJump = uint64_t{1} << 32;
inline constexpr uint32_t kLayerJump = 1 << 20;
inline constexpr uint32_t kTableJump = 64;

// How many jumps lie behind this version of the state.
inline uint64_t JumpsBefore(uint64_t version) { return version / kIdJump; }

// What a restore does to each kind of record.
void Jump(ClusterRecord& cluster);
void Jump(ChainRecord& chain);
void Jump(Volume& volume);
void Jump(Line& line);
void Jump(FillRecord& fill);
void Jump(ClientRecord& client);
void Jump(AttachmentRecord& record);

}  // namespace storpool::metadata
