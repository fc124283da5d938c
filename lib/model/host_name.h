// The names of hosts: 1 to 253 of [A-Za-z0-9_.-], but not "list".
#pragma once

#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace storpool::model {

// In Kubernetes a machine is two hosts: NAME has the disks, and NAME-client the volumes' devices.
inline constexpr char kClientHostSuffix[] = "-client";

absl::Status ValidateHostName(std::string_view name);
// A valid name for a machine with this hostname, which may be any bytes.
std::string ToHostName(std::string_view hostname);

}  // namespace storpool::model
