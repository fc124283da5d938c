// The storage nodes, as the chart passes them on: one a line, such as
//
//   node1 drives=/dev/sdb,20G site=a rack=r1 address=10.1.0.1
//   node3 witness
#pragma once

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/embed/disks/drive_assignment.h"

namespace storpool::kubernetes {

struct StorageNode {
  std::vector<embed::HostDrive> drives;  // none: it is the witness
  std::string site, rack, address;
};

// A size in place of a path stands for a file in `directory`.
absl::StatusOr<std::map<std::string, StorageNode>> ParseNodes(const std::string& text,
                                                              const std::string& directory);

}  // namespace storpool::kubernetes
