// Volumes and snapshots share most of what is to be shown: one name space, one kind of object.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "cli/commands/session.h"
#include "cli/output/output.h"
#include "cli/words/command.h"

namespace storpool::cli {

// Takes over "project PROJECT". An older release would ignore the filter, and fails here.
absl::Status FilterByProject(Session& session, const Arguments& arguments, VolumeFilter& filter);

// "volume NAME info", "snapshot NAME info".
absl::StatusOr<Output> InfoOutput(Session& session, const std::string& name, bool snapshot);
// The disks of its chains: "volume NAME describe", "snapshot NAME describe".
absl::StatusOr<Output> DescribeOutput(Session& session, const std::string& name, bool snapshot);

}  // namespace storpool::cli
