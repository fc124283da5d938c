// Restore mode: takes tokens, projects, restricted hosts, the lock, encryption and the rotation
// from the newest metadata copy on the disks, so that a restore does not undo them
// (docs/internals/restore.md).
//
// Invariant: it uses the operator's own commands, and never unlocks or switches encryption off.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

struct SecurityOfCopy {
  bool locked = false;
  SecurityRecord security;
  std::vector<TokenRecord> tokens;
  // Those that give projects, their members and restricted hosts the state of the copy.
  std::vector<Command> tenant_changes = {};
};

class RestoredSecurity {
 public:
  explicit RestoredSecurity(const Context& context);

  void OnRestoreBegins();
  void OnCopy(uint32_t node) { with_copy_.insert(node); }
  bool have_most_copies() const { return 2 * with_copy_.size() > nodes_; }
  void Reach(SecurityOfCopy wanted);
  // Restore mode must not end meanwhile.
  bool is_busy() const { return proposed_ > 0; }
  void OnRestoreEnds();

  // Half of the nodes or more have shown no copy, so changes of security may have been undone. It
  // lasts until the operator confirms; Confirm ends what this daemon has noted below level 6.
  bool is_unverified() const;
  void Confirm() { SetUnverified(false); }

 private:
  void Propose();
  void SetUnverified(bool is);

  const Context& context_;
  std::optional<SecurityOfCopy> wanted_;  // waits for the commands of an older copy
  size_t proposed_ = 0;
  size_t nodes_ = 0;  // with disks, when restore mode began
  std::set<uint32_t> with_copy_;
  bool is_unverified_ = false;
};

}  // namespace storpool::metadata
