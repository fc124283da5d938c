// Checks a host, and the cluster that it is to join, and decides what setup will do.
//
// Invariant: planning changes nothing. Each error names the cause and the remedy.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/host/admission.h"
#include "lib/host/disks.h"
#include "lib/host/setup.h"
#include "lib/server/metadata_store/metadata_log_file.h"

namespace storpool::host {

struct DriveCopy;

struct HostPlan {
  HostConfig config;
  bool is_member = false;  // already; the rest is then empty
  std::string ip;
  server::OwnMember etcd;
  server::Settings front_ends;
  std::vector<HostDisk> disks;
  std::vector<uint32_t> disk_ids;  // that they are to have
  HostEnrollRequest enroll;
  std::string lost_daemon;  // the metadata daemon that this host had before it was reinstalled
  bool moves = false;       // it had another address then
  std::string replaced;     // the lost host whose place it takes
  std::vector<uint32_t> lost_disks;    // of that host, and not among `disks`
  std::string recovery_key;            // the source for its disks; empty: none
  DiskProtection protection;           // of a new cluster
  std::optional<Admission> admission;  // of a restricted host that gets a new file
  std::vector<std::string> warnings;   // where the host falls short of the cluster's protection
  std::shared_ptr<DriveCopy> copy;     // of metadata, for a rebuild
  bool keeps_place = false;  // restored metadata has its ids and groups, so it does not enroll
};

absl::StatusOr<HostPlan> PlanHost(const HostLayout& layout, const HostSetupOptions& options);

// Puts the ids into the plan. Fails if a disk would lose data without `erase`.
absl::Status TakeEnrollment(const Host::Enrollment& enrollment, bool erase, HostPlan& plan);

}  // namespace storpool::host
