// Plans the setup of reinstalled hosts whose cluster exists only on their drives. The first takes
// metadata from the copy there; the others join while that is being restored.
//
// Invariants: a host keeps the name, ids and groups that metadata has for its drives. No drive is
// formatted. Planning changes nothing.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/host/plan.h"

namespace storpool::host {

// Exists on the host where a rebuild began, which may repeat that command.
inline std::string RebuildMark(const HostLayout& layout) { return layout.state + "/rebuilt"; }

// Reads the drives, and puts their copy of metadata and the cluster file into the plan.
absl::Status ReadFormerCluster(const HostLayout& layout, const HostSetupOptions& options,
                               HostPlan& plan);
// Once the plan has its disks and its address. Refused while another host of the cluster answers.
absl::Status PlanRebuild(const HostSetupOptions& options, HostPlan& plan);

// For a join: sets `plan.keeps_place` if restored metadata waits for the node of these drives.
// Their own copy of metadata decides that, if it is newer than the one that was restored.
absl::Status PlanReturn(const HostLayout& layout, rpc::AdminClient& admin,
                        const HostListAnswer& hosts, const MetadataStatusAnswer& metadata,
                        const HostSetupOptions& options, HostPlan& plan);
// For a new cluster that is refused because its drives hold another.
absl::Status WithRebuildAdvice(const absl::Status& refusal, const HostPlan& plan);

// Gives the plan the place of the host that owns its disks. False: it has no disk of `hosts`.
absl::StatusOr<bool> TakeFormerPlace(const HostListAnswer& hosts, const HostSetupOptions& options,
                                     HostPlan& plan);

// Whether metadata waits for nodes after a restore or rebuild.
absl::StatusOr<bool> AwaitsNodes(rpc::AdminClient& admin);
// The hosts with disks whose nodes do not run, without `own`.
absl::StatusOr<std::vector<std::string>> FindAbsentHosts(rpc::AdminClient& admin,
                                                         const std::string& own);

}  // namespace storpool::host
