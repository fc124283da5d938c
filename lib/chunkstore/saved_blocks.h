// The notes in which a disk keeps blocks that were replaced because its mirrors differed (design
// 4.16). Each holds a SavedBlock message. Nodes write them; storpool_disk reads them.
#pragma once

#include <cstdint>
#include <string>

namespace storpool::chunkstore {

// Notes stay in memory and are part of every checkpoint: 1 MiB in all.
inline constexpr uint64_t kSavedBlocksMax = 256;

// `number` counts the blocks that the disk has ever saved.
inline std::string SavedBlockNote(uint64_t number) {
  return "saved/" + std::to_string(number % kSavedBlocksMax);
}

}  // namespace storpool::chunkstore
