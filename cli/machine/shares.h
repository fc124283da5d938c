// The share of a machine that the daemons get, as files for systemd, which owns the cgroups.
//
// Always holds: cores are given whole, with all their threads; something is always left for the
// rest of the machine; every file is named in kShareFiles.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "cli/machine/machine.h"

namespace storpool::cli {

struct ShareWish {
  bool is_converged = true;  // the machine runs guests, too
  size_t cores = 0;          // 0: three, or half of all if that is less
  uint64_t memory_bytes = 0;
};

struct MachineShare {
  Cpus ours, others;  // the latter is empty if they are not kept off any
  uint64_t memory_bytes = 0;
  std::map<std::string, std::string> files;  // by their paths below the root
};

// kInvalidArgument: the machine has not so much.
absl::StatusOr<MachineShare> PlanShare(const Machine& machine, const ShareWish& wish);

inline constexpr std::array<const char*, 10> kShareFiles = {
    "etc/systemd/system/storpool.slice",
    "etc/systemd/system/storpool_metadata.service.d/50-storpool-cg.conf",
    "etc/systemd/system/storpool_node.service.d/50-storpool-cg.conf",
    "etc/systemd/system/storpool_node@.service.d/50-storpool-cg.conf",
    "etc/systemd/system/storpool_client.service.d/50-storpool-cg.conf",
    "etc/systemd/system/machine.slice.d/50-storpool-cg.conf",
    "etc/systemd/system/system.slice.d/50-storpool-cg.conf",
    "etc/systemd/system/user.slice.d/50-storpool-cg.conf",
    "etc/systemd/system/init.scope.d/50-storpool-cg.conf",
    "etc/systemd/system.conf.d/50-storpool-cg.conf"};

// Afterwards the machine has these files, and none of the others.
absl::Status WriteShare(const Machine& machine, const std::map<std::string, std::string>& files);

}  // namespace storpool::cli
