// The targets of the cluster as its settings give them to initiators (design 9.9).
//
// Invariants: an initiator sees only the targets that the portal group it has reached exports to
// it. It is redirected within that network, to a portal that does not redirect it again.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/frontends/iscsi/controller/units.h"
#include "lib/frontends/iscsi/target_directory.h"

namespace storpool::controller {

// "10.0.0.9:3260".
std::string EndpointOf(const IscsiAddress& address);

class ExportedTargets final : public iscsi::TargetDirectory {
 public:
  // `units` outlives it.
  ExportedTargets(const Units& units, ClientId self) : units_(units), self_(self) {}

  void Follow(const IscsiSettings& settings);
  const IscsiSettings& settings() const { return settings_; }

  absl::StatusOr<std::vector<iscsi::Account>> AccountsOf(const iscsi::Visitor& visitor) override;
  absl::StatusOr<iscsi::Target> FindTarget(const iscsi::Visitor& visitor,
                                           const std::string& name) override;
  std::vector<iscsi::ListedTarget> ListTargets(const iscsi::Visitor& visitor) override;

 private:
  bool IsExported(const IscsiTarget& target, const iscsi::Visitor& visitor) const;
  // Those of the portal's group that are in its network.
  std::vector<const IscsiAddress*> NeighboursOf(const iscsi::Portal& portal) const;

  const Units& units_;
  const ClientId self_;
  IscsiSettings settings_;
  std::map<std::string, const IscsiInitiator*> initiators_;  // of those, by name
  std::map<std::string, const IscsiTarget*> targets_;
};

}  // namespace storpool::controller
