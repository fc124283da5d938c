// Which volumes a server has as targets, each with one LUN, 0. The owner of the volumes implements
// it.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/block/block_device.h"
#include "lib/frontends/scsi/description.h"

namespace storpool::iscsi {

struct Target {
  block::BlockDevice* device = nullptr;  // stays until Server::CloseDevice has called back
  scsi::UnitName unit = {};
};

class TargetDirectory {
 public:
  virtual ~TargetDirectory() = default;
  // Names are in lower case. kUnavailable: it may come; after any other error initiators give up.
  virtual absl::StatusOr<Target> FindTarget(const std::string& name) = 0;
  virtual std::vector<std::string> ListTargets() = 0;
};

}  // namespace storpool::iscsi
