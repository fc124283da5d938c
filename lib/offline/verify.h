// Reads all that an offline disk holds, as a scrub does (design 4.15), and says what is damaged.
//
// Always holds: what a crash leaves behind is no damage, but for a superblock that it has torn.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "lib/offline/offline_disk.h"

namespace storpool::offline {

struct Damage {
  std::string kind;  // "superblock", "checkpoint", "log", "page", "record", "block"
  std::optional<uint64_t> offset_bytes;  // on the device
  std::string text;
};

// Of a disk that has not been recovered. Returns the bytes of data that it has verified. An error:
// it could not go on, for what it has told or because the device has failed.
absl::StatusOr<uint64_t> Verify(OfflineDisk& disk, const std::function<void(const Damage&)>& tell,
                                const Progress& progress);

}  // namespace storpool::offline
