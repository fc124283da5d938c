// The steps of a join that takes the place of a lost host. Each blocks.
//
// Invariant: a lost disk is forgotten only after the new disks are in its groups. Until then it is
// soft-ejected, by which a repeated join finds it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/host/activation.h"
#include "lib/host/setup.h"

namespace storpool::host {

// Puts the host that is replaced into `enroll`, and returns it. Empty if there is none.
absl::StatusOr<HostInfo> PlanReplacement(rpc::AdminClient& admin, const HostListAnswer& hosts,
                                         const HostSetupOptions& options,
                                         HostEnrollRequest& enroll);
// New drives take the groups, and so the data, of the disks of the host that they replace.
absl::Status InheritEncryption(rpc::AdminClient& admin, const std::string& lost,
                               DiskProtection& protection);
// Metadata may only be cut off from a host that it calls down.
absl::Status CheckIsSilent(const Host& lost);
// For a member: fails if `lost` is a host that it has not replaced.
absl::Status CheckHasReplaced(rpc::AdminClient& admin, const HostConfig& config,
                              const std::string& lost);

// `enrolled`: the disks that the host has joined with.
std::vector<uint32_t> LostDisksOf(const DiskListAnswer& list, const Host::Enrollment& enrolled);
// Each group of a lost disk gets the node's new disks of that class, or else all its new disks. A
// group that is named after a class gets no other. New disks are in no group, or, if the join
// `resumes`, in some of these.
DisksByGroup GroupsOfLostDisks(const DiskListAnswer& list, uint32_t node,
                               const std::vector<uint32_t>& lost, bool resumes);

}  // namespace storpool::host
