// Where Linux shows its block devices, whatever their driver: a folder for each.
#pragma once

namespace storpool::kernel {

inline constexpr char kBlock[] = "/sys/block/";

}  // namespace storpool::kernel
