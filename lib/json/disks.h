// Disks as JSON, in StorPool's shape, with some fields of our own behind it. A disk that is down
// has fewer fields: "generationLeft" tells, -1 says up.
#pragma once

#include "absl/status/statusor.h"
#include "lib/json/json.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::json {

Json JsonOf(const DiskInfo& disk);
// Of DiskSetDescription; kInvalidArgument says which field is wrong.
absl::StatusOr<DiskUpdateRequest> ReadDiskDescription(uint32_t disk, const Json& body);
// Of DiskForget, whose body may be absent.
absl::StatusOr<DiskForgetRequest> ReadDiskForget(uint32_t disk, const Json& body);
// By id.
Json JsonOf(const DiskListAnswer& answer);

// At its pace so far; 0 if that is not known.
uint64_t SecondsLeft(const DiskScrub& scrub);

}  // namespace storpool::json
