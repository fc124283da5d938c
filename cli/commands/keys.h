// The key with which storpoolctl comes to metadata (docs/operations/security.md): the one that was
// named, or a cluster file of this machine that its user may read.
//
// Always holds: one that was named is the only one that is tried.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/commands/session.h"
#include "lib/control/key_choice.h"
#include "lib/embed/cluster_file.h"

namespace storpool::cli {

// Calls the metadata of `options`. No file is read before the first call. Both outlive it.
AdminClient AdminOf(const Options& options, World& world);

// The paths of the cluster files that this machine's settings name, each once.
std::vector<std::string> ClusterFilePaths(const World& world);

// What this machine's daemons have been ordered by the metadata of `cluster`.
control::SecurityNote SecurityNoteOf(const embed::ClusterFile& cluster, const World& world);

// The file that was named, or that an earlier call has used, or that of this machine's daemons.
absl::StatusOr<embed::ClusterFile> ClusterFileOf(const Options& options, const World& world);

}  // namespace storpool::cli
