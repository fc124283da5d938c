// Finds disks and journals on a drive by their headers, also if one is lost. For drive_contents.cc.
//
// Invariant: what cannot be read counts as having no header.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/embed/disks/drive_contents.h"
#include "lib/env/device.h"

namespace storpool::embed::occupant_search {

inline constexpr uint64_t kMib = 1 << 20;  // Ranges start and end at multiples of it.

struct Drive {
  env::DeviceInfo info;
  std::function<absl::StatusOr<std::string>(uint64_t offset_bytes, uint64_t size_bytes)> read;
};

struct Extent {
  uint64_t begin = 0;
  uint64_t end = 0;
};

inline bool IsZero(std::string_view bytes) {
  return bytes.find_first_not_of('\0') == std::string::npos;
}

std::optional<Occupant> HeaderAt(const Drive& drive, uint64_t offset_bytes);
std::optional<Occupant> OccupantAtStart(const Drive& drive, Extent range);
// All that overlap the range, or possibly do, by offset.
std::vector<Occupant> FindOccupants(const Drive& drive, Extent range);

}  // namespace storpool::embed::occupant_search
