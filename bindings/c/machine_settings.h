// Translates the machine's settings (lib/server/config/settings.h) to keys of sp_cluster_set.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"

namespace storpool::capi {

// From `config_file` alone; if that is empty, from the machine's files and the environment.
absl::StatusOr<std::map<std::string, std::string>> MachineSettings(const std::string& config_file);

}  // namespace storpool::capi
