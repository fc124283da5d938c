// The file that gives the bridge a location's URL, credentials and key.
//
// Invariants: an error names a line but never repeats it. A misspelt setting is an error, so that
// no backup goes out unencrypted by mistake. No error is kNotFound or kDataLoss.
#pragma once

#include <string>

#include "lib/backup/bridge/host.h"

namespace storpool::backup {

absl::StatusOr<LocationSettings> LoadLocationFile(const std::string& path);

// The key in a key file, without the white space around it.
absl::StatusOr<std::string> LoadKeyFile(const std::string& path);

}  // namespace storpool::backup
