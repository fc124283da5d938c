// The cluster's side of continuing without lost hosts, once metadata is restored. Blocks, but only
// in the admin client, so that the simulator can run it.
//
// Invariants: acknowledged writes are given up only with consent, and never while a disk of a
// surviving host may have them. A lost disk is forgotten only if volumes are down. The cluster's
// state is all that a repeated call needs.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/remedy/remedy.h"
#include "lib/rpc/admin_client.h"

namespace storpool::host {

struct ResumptionOptions {
  std::vector<std::string> lost;  // hosts
  // Told which volumes lose what. False leaves them down.
  std::function<bool(const std::string& loss)> accepts_loss = [](const std::string&) {
    return false;
  };
  std::function<void(const std::string& step)> on_step = [](const std::string&) {};
  // Told what is awaited, about twice a second. An error ends the wait.
  std::function<absl::Status(const std::string& what)> on_wait = [](const std::string&) {
    return absl::OkStatus();
  };
};

struct Resumed {
  absl::Status still_down;  // why volumes stay down, with the remedy; OK if none does
  std::string given_up;     // as told to `accepts_loss`; empty if nothing was
  std::vector<remedy::Remedy> next_steps;
};

absl::StatusOr<Resumed> ResumeWithout(rpc::AdminClient& admin, const ResumptionOptions& options);

bool IsRestoring(const StatusAnswer& status);
// "a, b, and 3 more"
std::string NameSome(std::vector<std::string> names);

}  // namespace storpool::host
