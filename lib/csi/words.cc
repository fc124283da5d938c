#include "lib/csi/words.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"

namespace storpool::csi {

absl::Status Require(std::initializer_list<std::pair<const char*, bool>> fields) {
  for (const auto& [name, given] : fields) {
    if (!given) return absl::InvalidArgumentError(absl::StrCat(name, " is missing"));
  }
  return absl::OkStatus();
}

absl::Status CheckId(const std::string& id) {
  const auto fits = [](char c) {
    return c == '.' || absl::ascii_islower(c) || absl::ascii_isdigit(c);
  };
  if (id.size() <= kNameBytesMax && std::ranges::count(id, '.') == 2 && id[0] != '.' &&
      std::ranges::all_of(id, fits)) {
    return absl::OkStatus();
  }
  return absl::NotFoundError("no such volume or snapshot id; ids look like home.one.7");
}

Topology TopologyOf(const std::string& cluster) {
  Topology topology;
  (*topology.mutable_segments())[kTopologyKey] = cluster;
  return topology;
}

bool IsFileSystem(const std::string& type) { return type == "ext4" || type == "xfs"; }

absl::Status CheckCapability(const VolumeCapability& capability) {
  const VolumeCapability::Mode mode = capability.access_mode().mode();
  if (mode == VolumeCapability::UNKNOWN || !VolumeCapability::Mode_IsValid(mode) ||
      !(capability.has_block() || capability.has_mount())) {
    return absl::InvalidArgumentError(
        "a volume capability needs an access mode, and block or mount");
  }
  if (capability.has_block()) return absl::OkStatus();
  if (mode == VolumeCapability::MULTI_NODE_SINGLE_WRITER ||
      mode == VolumeCapability::MULTI_NODE_MULTI_WRITER) {
    return absl::InvalidArgumentError(
        "a writable file system cannot be mounted on several nodes: use ReadWriteOnce, or "
        "volumeMode Block");
  }
  const std::string& type = capability.mount().fs_type();
  if (type.empty() || IsFileSystem(type)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the file system ", type, " is neither ext4 nor xfs"));
}

bool IsOnlyRead(const VolumeCapability& capability) {
  const VolumeCapability::Mode mode = capability.access_mode().mode();
  return mode == VolumeCapability::SINGLE_NODE_READER_ONLY ||
         mode == VolumeCapability::MULTI_NODE_READER_ONLY;
}

}  // namespace storpool::csi
