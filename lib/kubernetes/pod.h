// The life of a pod's container: sets the host up, supervises its daemons, and tells Kubernetes how
// it is. Blocks.
//
// A problem before the pod was first ready ends the container once, which puts the text into the
// pod's status. If the next run meets the same problem, it stays and retries, so that
// `kubectl exec` can be used for the remedy.
//
// Invariant: running daemons are stopped only after Role::PrepareStop has agreed.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/kubernetes/role.h"

namespace storpool::kubernetes {

// `folder` outlives the container, but not the pod. Its file "message" is the termination message,
// and "storpool.conf" is for storpoolctl. Returns the exit code.
int RunPod(Role& role, const embed::HostLayout& layout, const std::string& folder,
           env::LogSink& log);

// The readiness probe. An error says what the pod waits for, or what is wrong.
absl::Status ProbePod(const std::string& folder);

}  // namespace storpool::kubernetes
