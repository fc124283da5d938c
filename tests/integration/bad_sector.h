// Unreadable sectors in plain files. In a program that links bad_sector.cc, pread fails with EIO
// where a sector begins with kBadSector; pread64 and other ways of reading still work.
#pragma once

#include <string_view>

namespace storpool::embed {

inline constexpr std::string_view kBadSector = "an unreadable sector";

}  // namespace storpool::embed
