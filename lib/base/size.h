// Sizes as people write and read them, in binary units; and lengths of time.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace storpool {

// "2G", "512", "1.5T", "10 GiB": bytes. Suffixes K M G T P, in either case, with or without "i",
// "B" or "iB". A part of a unit is rounded up to whole sectors of 512 bytes: what FormatSize writes
// is a size again.
absl::StatusOr<uint64_t> ParseSize(std::string_view text);

// "2 GiB", "1.5 TiB", "512 B": one decimal below 100 where it is not exact.
std::string FormatSize(uint64_t size_bytes);

// "45 s", "9 min 58 s", "3 h 20 min", "12 d 4 h": the two largest units.
std::string FormatSeconds(uint64_t seconds);

}  // namespace storpool
