// The life of a pod's container: sets the host up, supervises its daemons, and tells Kubernetes how
// it is. Blocks.
//
// The first problem before the pod is ready ends the container, which puts the text into the pod's
// status. After that the container stays and retries, so that `kubectl exec` can apply the remedy.
//
// Invariant: running daemons are stopped only after Role::PrepareStop has agreed.
#pragma once

#include <string>

#include "lib/kubernetes/role.h"

namespace storpool::kubernetes {

// `folder` outlives the container, but not the pod. Its file "state" is for the readiness probe: it
// has "ready", what the pod waits for, or what is wrong. "message" is the termination message, and
// "storpool.conf" is for storpoolctl. Returns the exit code.
int RunPod(Role& role, const host::HostLayout& layout, const std::string& folder,
           env::LogSink& log);

}  // namespace storpool::kubernetes
