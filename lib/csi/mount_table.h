// Linux's table of mounts, /proc/self/mountinfo, and how a mount of ours names its volume there.
//
// Always holds: a mount is ours only if it was made of a device file kDevicesFolder/CLIENT/ID.
#pragma once

#include <string>
#include <vector>

#include "lib/csi/host.h"

namespace storpool::csi {

// Below /dev.
inline constexpr char kDevicesFolder[] = "/storpool-csi/";
inline constexpr char kCoverSource[] = "storpool-csi-gone";

std::string DevicePathOf(uint32_t client, const std::string& volume_id);

// Lines that are not understood are left out. The device_number of a raw one is that of the file
// system with its device file: the caller looks the right one up.
std::vector<Mount> ParseMounts(const std::string& text);
constexpr uint64_t DeviceNumber(uint32_t major_number, uint32_t minor_number) {
  return uint64_t{major_number} << 32 | minor_number;
}

}  // namespace storpool::csi
