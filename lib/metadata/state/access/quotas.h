// What a project uses, and whether more of it fits the quotas (docs/internals/projects.md).
//
// Invariant: what does not grow always fits.
#pragma once

#include <span>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

void AddAmounts(const Volume& volume, int sign, ProjectAmounts& amounts);
bool ExceedsQuota(const Project& project, const ProjectAmounts& use);
// Whether backups hold a part of a use that is above its quota. The project can then grow in no
// way.
bool HasExcessOfBackups(const Records& r, const Project& project);

// Whether the project's present use may become `use`, by its own token or by an admin.
absl::Status CheckNewUse(const Records& r, const Project& project, const ProjectAmounts& use,
                         bool is_own_action);

// Below kProjectRulesLevel, each command checks for itself whether `added`, which replace
// `removed`, fit. From it on these say OK.
absl::Status CheckQuotas(const Records& r, std::span<const Volume> added,
                         std::span<const Volume> removed = {});
inline absl::Status CheckQuota(const Records& r, const Volume& now, const Volume& before) {
  return CheckQuotas(r, {&now, 1}, {&before, 1});
}

}  // namespace storpool::metadata
