// What storage classes and attributes classes say (docs/integrations/kubernetes.md), and how large
// a volume is to be.
//
// Always holds: a key that is not known is an error, unless it is the sidecars' own.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "lib/csi/words.h"
#include "storpool/v1/admin_volumes.pb.h"

namespace storpool::csi {

struct StorageClass {
  std::string template_name;
  std::string mkfs_options;
  std::string claim;  // "NAMESPACE/NAME"; empty if not told, or no tag could hold it
  LimitsUpdate limits;
};

absl::StatusOr<StorageClass> ReadStorageClass(const Parameters& parameters);
// Changes what the attributes name.
absl::Status ReadAttributes(const Parameters& attributes, LimitsUpdate& limits);
absl::Status CheckSnapshotClass(const Parameters& parameters);

// Whole blocks within the range; `usual_bytes`, or as near as can be, if it requires nothing.
absl::StatusOr<uint64_t> SizeWithin(const CapacityRange& range, uint64_t usual_bytes);

}  // namespace storpool::csi
