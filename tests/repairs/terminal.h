// Runs the words of storpoolctl against a simulated cluster. A command that only talks to metadata
// is the shipped one. One that changes a host acts on simulated drives and processes, and uses
// lib/host for all that it asks of the cluster.
#pragma once

#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cli/words/command.h"
#include "tests/repairs/machines.h"
#include "tests/repairs/sim_admin.h"

namespace storpool::sim {

class Terminal {
 public:
  // What stands for a drive that the operator supplies. Others are named by SimNode::PathOf.
  static constexpr char kBlankDrive[] = "blank";

  explicit Terminal(Machines& machines);

  // `machine` may be nullptr for a command that runs anywhere. A refusal carries its remedies.
  // kAborted: it was interrupted after minutes.
  absl::Status Run(const std::vector<std::string>& words, Machine* machine);
  // With one drive for each bay.
  absl::Status JoinAsNew(Machine& machine);
  SimAdmin& admin() { return *admin_; }

 private:
  absl::Status Dispatch(const std::vector<std::string>& words, Machine* machine);
  absl::Status RunShipped(const cli::Command& command, const cli::Arguments& arguments);
  absl::Status Join(Machine& machine, const cli::Arguments& arguments);
  absl::Status Enroll(Machine& machine, const cli::Arguments& arguments);
  absl::Status AddDrive(Machine& machine, const cli::Arguments& arguments);
  absl::Status ReplaceDrive(Machine& machine, const cli::Arguments& arguments);
  absl::StatusOr<uint32_t> TakeBlankDrive(Machine& machine);
  absl::Status ContinueWithoutQuorum();
  absl::Status StartRotation();

  Machines& machines_;
  const std::shared_ptr<SimAdmin> admin_;
  const std::vector<cli::Command> commands_;
  std::ostringstream output_;
};

}  // namespace storpool::sim
