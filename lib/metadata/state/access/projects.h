// Projects: what belongs to one, and what it may use (docs/internals/projects.md).
//
// Invariant: a name that begins with a project's prefix belongs to that project, unless the cluster
// has made it up. The other invariants are in project_rules.h.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {

inline constexpr uint32_t kProjectRulesLevel = 6;
bool HasProjectRules(const Records& r);

// nullptr if there is none.
const Project* FindProject(const Records& r, std::string_view name);
absl::Status NoProject(std::string_view name);

// Whether snapshots without a name, restores or benchmarks get names of this form.
bool IsInternalName(const Records& r, std::string_view name);
// The project whose prefix a volume's or snapshot's name has; empty: none.
std::string OwnerOfName(const Records& r, std::string_view name);
// Of a volume or snapshot that the command being applied creates. `asked` is from its request.
absl::StatusOr<std::string> OwnerOfNew(const Records& r, std::string_view name,
                                       const std::string& asked);
absl::Status NameIsReserved(const Records& r, const std::string& project, const Volume& volume);
// Whether the volume, with its project, may have its name.
absl::Status CheckNameFitsOwner(const Records& r, const Volume& volume);

// The tags that it has so far were not set by this project.
void SetOwner(const Records& r, const std::string& project, Volume& volume);
// When it gets another owner: the SCSI reservations of initiators that have lost it end.
void EndFormerReservations(Records& r, uint64_t volume);
// After a rename. One without a project joins that of its name.
absl::Status FitOwnerToName(const Records& r, uint64_t size_bytes, Volume& volume);
// After MergeTags(changes, volume). A schedule's snapshots count by who has set the tags.
void NoteWhoSetTags(const Records& r, const Tags& changes, Volume& volume);

// Whether these are the tags of a volume that a restore, failback or failover creates.
bool IsOfRestore(const Tags& tags);
// Whether a restore or failback has not yet given it its final name.
bool IsWorkOfRestore(const Volume& volume);
// That, or the snapshot of a schedule or upload. From kProjectRulesLevel, its project can only read
// it.
bool IsOfBackups(const Volume& volume);

// In these, an empty `project` stands for a caller who has none, and so may use everything.
inline bool Owns(std::string_view project, std::string_view owner) {
  return project.empty() || project == owner;
}
inline bool Sees(std::string_view project, const Volume& volume) {
  return Owns(project, volume.project()) || (volume.is_public() && !volume.deleted());
}
bool OwnsClient(const Records& r, std::string_view project, uint32_t client);
bool MayUseTemplate(const Records& r, std::string_view project, uint32_t template_id);

// With perGiB worked out, and within the maxima of the volume's project.
Limits LimitsInForce(const Records& r, const Volume& volume);

}  // namespace storpool::metadata
