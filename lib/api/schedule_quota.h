// Keeps a project from enrolling a volume in a backup schedule whose snapshots cannot fit.
//
// Invariant: this only refuses early. A schedule's snapshots are never refused for quota, and an
// excess stops the project's growth (lib/metadata/state/access/quotas.h).
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/metadata/state/state.h"

namespace storpool::api {

// `request` is any request of a token of `project`.
absl::Status CheckRoomForSchedules(const metadata::State& state, const std::string& project,
                                   const google::protobuf::Message& request);

}  // namespace storpool::api
