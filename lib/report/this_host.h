// The part of a report that needs no daemon: this host's settings, and the logs that it has stored.
// Only those show why a daemon has ended or does not start. Blocks.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/server/config/settings_text.h"

namespace storpool::report {

struct HostFile {
  std::string name;
  absl::StatusOr<std::string> text;  // at most 1 MiB
};

// Leaves out the logs that this host does not have.
std::vector<HostFile> FilesOfThisHost(const server::Settings& settings);

// With the values of those settings only that are known to hold no secret.
std::string FormatSettings(const server::Settings& settings);

}  // namespace storpool::report
