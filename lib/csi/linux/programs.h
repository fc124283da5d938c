// Programs that are run to their end, such as mkfs. Any thread.
//
// Always holds: words reach them as they are, by no shell, and they read nothing.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/csi/host.h"

namespace storpool::csi {

// The first word is looked for in PATH.
absl::StatusOr<Host::Exit> RunProgram(const std::vector<std::string>& words);

}  // namespace storpool::csi
