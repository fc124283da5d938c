// Admin commands in a cluster without faults. Each must succeed at the first attempt and in bounded
// time: a refusal that would be correct during a fault is a failure here.
#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

inline constexpr Duration kAdminCommandTime = Duration::Seconds(10);

// Runs the world until `holds`, which is asked only while metadata has a leader.
absl::Status AwaitThat(Cluster& cluster, const std::string& what,
                       const std::function<bool()>& holds);

// Metadata must have a leader.
StatusAnswer StatusOf(Cluster& cluster);
GovernorStatusAnswer GovernorOf(Cluster& cluster);

// Until `status` says "healthy".
absl::Status AwaitHealthyStatus(Cluster& cluster);

template <class Request>
absl::Status RunCommand(Cluster& cluster, const Request& request) {
  SP_RETURN_IF_ERROR(AwaitThat(cluster, "metadata has a leader", [] { return true; }));
  const auto answer = AskApi(cluster.metadata(), cluster.events(), request);
  cluster.Await(kAdminCommandTime, [&answer] { return answer->came; });
  if (answer->came && answer->status.ok()) return absl::OkStatus();
  return absl::InternalError(
      absl::StrCat(request.GetTypeName(), " {", request.ShortDebugString(),
                   "}: ", answer->came ? answer->status.ToString() : "no answer"));
}

// Attaches it to client 1. `parent`: a snapshot, or empty.
absl::Status CreateAttachedVolume(Cluster& cluster, const std::string& name,
                                  const std::string& parent = "");
absl::Status CreateSnapshot(Cluster& cluster, const std::string& volume, const std::string& name);
// Detaches and deletes a volume, deletes a snapshot, and waits until neither is listed.
absl::Status DeleteVolumeAndSnapshot(Cluster& cluster, const std::string& volume,
                                     const std::string& snapshot);

// Takes a snapshot of volume "v" and clones it; attaches, grows and limits the clone; deletes both.
absl::Status CheckAdminCommands(Cluster& cluster);

}  // namespace storpool::sim
