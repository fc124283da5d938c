// Puts restored metadata in the place of a host's metadata directory, whose daemon is stopped.
//
// Invariant: no store is deleted. The new one is whole in FOLDER.restored before the former one
// becomes FOLDER.formerN.
#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"

namespace storpool::host {

bool HasStore(const std::string& folder);
inline std::string RestoredFolder(const std::string& folder) { return folder + ".restored"; }
absl::Status SetFolderAside(const std::string& folder);

// `fill` makes the directory that it is given. Without it, an interrupted call is finished.
absl::Status ReplaceFolder(const std::string& folder,
                           const std::function<absl::Status(const std::string& restored)>& fill);

}  // namespace storpool::host
