// Sizes in bytes: `using namespace storpool::literals;`, then 4_KiB or 10_GiB.
#pragma once

#include <cstdint>

namespace storpool::inline v1::literals {

constexpr uint64_t operator""_KiB(unsigned long long count) { return count << 10; }
constexpr uint64_t operator""_MiB(unsigned long long count) { return count << 20; }
constexpr uint64_t operator""_GiB(unsigned long long count) { return count << 30; }
constexpr uint64_t operator""_TiB(unsigned long long count) { return count << 40; }

}  // namespace storpool::inline v1::literals
