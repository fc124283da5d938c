// What controller and node service both understand of a request: ids, capabilities, the topology.
//
// Always holds: an id that is not of our form is "not found", and reaches no command and no path.
#pragma once

#include <initializer_list>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "third_party/csi/storpool/csi.pb.h"

namespace storpool::csi {

inline constexpr char kDriverName[] = "libstorpool.csi";
inline constexpr char kTopologyKey[] = "libstorpool.csi/cluster";
// Only machines have it, because a volume can be used in every site.
inline constexpr char kSiteTopologyKey[] = "libstorpool.csi/site";
// Of a volume's context, and of what a publish tells the node.
inline constexpr char kMkfsOptionsKey[] = "mkfsOptions";
inline constexpr char kFirstGenerationKey[] = "firstGeneration";
inline constexpr char kReadOnlyKey[] = "readOnly";  // Mount read-only even a writable device.

using Parameters = google::protobuf::Map<std::string, std::string>;

// kInvalidArgument names the first field that was not given.
absl::Status Require(std::initializer_list<std::pair<const char*, bool>> fields);

// Ids of volumes and snapshots are global ids, "home.one.7".
absl::Status CheckId(const std::string& id);
Topology TopologyOf(const std::string& cluster);

bool IsFileSystem(const std::string& type);  // that we make and grow
// kInvalidArgument says why no volume can be used so.
absl::Status CheckCapability(const VolumeCapability& capability);
bool IsOnlyRead(const VolumeCapability& capability);

}  // namespace storpool::csi
