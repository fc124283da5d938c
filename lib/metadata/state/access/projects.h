// Projects: what belongs to one, and what it may use (docs/internals/projects.md).
//
// Invariants: a name that begins with a project's prefix belongs to that project, unless it has an
// "@". No command takes a project's use above its quota, except those that cannot be refused: a
// cancelled move, and a restore of metadata.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// nullptr if there is none.
const Project* FindProject(const Records& r, std::string_view name);
absl::Status NoProject(std::string_view name);

// The project whose prefix a volume's or snapshot's name has; empty: none.
std::string OwnerOfName(const Records& r, std::string_view name);
// Of a volume or snapshot that the command being applied creates.
std::string OwnerOfNew(const Records& r, std::string_view name);
// Whether the volume, with its project, may have its name.
absl::Status CheckNameFitsOwner(const Records& r, const Volume& volume);

// After a rename. One without a project joins that of its name, if its size fits the quota.
absl::Status FitOwnerToName(const Records& r, uint64_t size_bytes, Volume& volume);

// In these, an empty `project` stands for a caller who has none, and so may use everything.
inline bool Owns(std::string_view project, std::string_view owner) {
  return project.empty() || project == owner;
}
inline bool Sees(std::string_view project, const Volume& volume) {
  return Owns(project, volume.project()) || (volume.is_public() && !volume.deleted());
}
bool OwnsClient(const Records& r, std::string_view project, uint32_t client);
bool MayUseTemplate(const Records& r, std::string_view project, uint32_t template_id);

void AddAmounts(const Volume& volume, int sign, ProjectAmounts& amounts);
// Whether `added`, which replace `removed`, fit their projects' quotas. What does not grow always
// fits.
absl::Status CheckQuotas(const Records& r, std::span<const Volume> added,
                         std::span<const Volume> removed = {});
inline absl::Status CheckQuota(const Records& r, const Volume& now, const Volume& before) {
  return CheckQuotas(r, {&now, 1}, {&before, 1});
}

// With perGiB worked out, and within the maxima of the volume's project.
Limits LimitsInForce(const Records& r, const Volume& volume);

}  // namespace storpool::metadata
