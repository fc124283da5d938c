// The name by which SCSI hosts tell a volume from all other disks, and join the paths to it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/base/big_endian.h"

namespace storpool::model {

// 16 bytes, NAA 6: a company id of the locally administered range, 36 bits of the cluster's uuid,
// the volume's id.
inline std::string ScsiNameOf(std::string_view cluster_uuid, uint64_t volume) {
  constexpr uint64_t kFormatAndCompany = 0x6'5e5350;
  std::string name(cluster_uuid);
  name.resize(16);
  auto* const bytes = reinterpret_cast<uint8_t*>(name.data());
  StoreBig(bytes, kFormatAndCompany << 36 | LoadBig<uint64_t>(bytes) >> 28);
  StoreBig(bytes + 8, volume);
  return name;
}

}  // namespace storpool::model
