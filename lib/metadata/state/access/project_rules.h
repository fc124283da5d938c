// The invariants of projects, and the one place where commands are held to them
// (docs/internals/projects.md).
//
// Invariants: from kProjectRulesLevel, no command that may be refused lets a host or initiator use
// another project's volume, gives a name with a prefix to another owner, or takes a use above its
// quota. What was so before the command refuses nothing.
#pragma once

#include <compare>
#include <cstdint>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// A volume or snapshot, and what ties it to a project that is not its own.
struct Violation {
  enum class Kind : uint8_t { kAttachment, kExport, kName };
  Kind kind = Kind::kAttachment;
  uint64_t volume = 0;
  std::string volume_project;
  std::string other;  // the name of the host, the initiator or the volume
  std::string other_project;
  uint32_t through = 0;  // the client, or the portal group

  auto operator<=>(const Violation&) const = default;
};

// Released clusters, restores and clients that change their host can have some.
std::set<Violation> FindViolations(const Records& r);
// "host hv1 of project beta can use volume acme-db of project acme", with `verb` for "can use".
std::string Describe(const Records& r, const Violation& violation, const char* verb);

// Calls `apply`, and undoes it if it has added a violation. It may be called a second time.
absl::Status ApplyWithinRules(Records& r, const Command& command, Outcome& out,
                              absl::FunctionRef<absl::Status()> apply);

}  // namespace storpool::metadata
