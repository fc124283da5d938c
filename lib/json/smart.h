// What `smartctl --json` says of a drive, ATA, SCSI or NVMe, and what of that is a concern.
//
// Always holds: what is missing or of another type is not known; no text of the input comes out.
#pragma once

#include <optional>
#include <string_view>

#include "storpool/v1/cluster.pb.h"

namespace storpool::json {

// None: it says nothing of health, as of a drive that sleeps or is virtual.
std::optional<DriveHealth> ReadSmart(std::string_view text);

}  // namespace storpool::json
