// Runs programs such as mkfs, with errors in the codes of CSI. Any thread.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/csi/host.h"

namespace storpool::csi {

// The first word is looked for in PATH.
absl::StatusOr<Host::Exit> RunProgram(const std::vector<std::string>& words);

}  // namespace storpool::csi
