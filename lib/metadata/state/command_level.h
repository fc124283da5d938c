// Which level of the cluster a command waits for.
#pragma once

#include <cstdint>

#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

// From here on a command says how many chains its table gets, and the devices of disks are kept.
inline constexpr uint32_t kManyDrivesLevel = 3;

inline constexpr uint32_t kSlashesInTagsLevel = 2;

// From this level of the cluster on, everybody who can read its log knows the command. Above
// model::kClusterLevelMax: this program does not.
uint32_t LevelOf(const Command& command);

}  // namespace storpool::metadata
