// What is attached to one client by hand as targets of its own, without settings in the cluster.
//
// Always holds: a target is named by its volume's global id, which no rename changes; nobody is
// told that there is none while it may yet come, for initiators would give it up.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/frontends/iscsi/controller/units.h"
#include "lib/frontends/iscsi/target_directory.h"

namespace storpool::controller {

std::string TargetOfAttached(const std::string& global_id);

class AttachedTargets final : public iscsi::TargetDirectory {
 public:
  using ReadAccounts = std::function<absl::StatusOr<std::vector<iscsi::Account>>()>;

  // `units` outlives it. `accounts` is asked at each login; without it everybody is let in.
  AttachedTargets(const Units& units, ReadAccounts accounts)
      : units_(units), accounts_(std::move(accounts)) {}

  // One more path to each target; returns its number.
  uint16_t AddPort() { return *ports_.insert(static_cast<uint16_t>(ports_.size() + 1)).first; }
  // These are attached here, though some may not be ready yet.
  void Expect(const std::set<std::string>& global_ids) { expected_ = global_ids; }

  absl::StatusOr<std::vector<iscsi::Account>> AccountsOf(const iscsi::Visitor& visitor) override;
  absl::StatusOr<iscsi::Target> FindTarget(const iscsi::Visitor& visitor,
                                           const std::string& name) override;
  std::vector<iscsi::ListedTarget> ListTargets(const iscsi::Visitor& visitor) override;

 private:
  const Units& units_;
  const ReadAccounts accounts_;
  std::set<uint16_t> ports_;
  std::optional<std::set<std::string>> expected_;  // none: metadata has not said yet
};

}  // namespace storpool::controller
