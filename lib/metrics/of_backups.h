// The metrics of backups, which the leader of metadata appends to its others. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "storpool/v1/backups.pb.h"

namespace storpool::metrics {

// Empty for a cluster without locations and schedules.
std::string TextOfBackups(const BackupStatusAnswer& status, int64_t now_seconds);

}  // namespace storpool::metrics
