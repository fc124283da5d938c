#include "lib/metadata/state/access/projects.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/access/metadata_use.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_limits.h"

namespace storpool::metadata {
namespace {

// The names and tags are those of lib/backup and of `storpoolctl bench`.
constexpr std::string_view kWorkPrefix = "restoring-";
constexpr std::string_view kInternalPrefixes[] = {kWorkPrefix, "replica-", "bench-"};
constexpr size_t kInternalDigits = 16;

bool HasTag(const Tags& tags, std::string_view name) {
  return std::ranges::any_of(
      tags, [name](const Tag& tag) { return tag.name() == name && !tag.value().empty(); });
}

uint64_t AtMost(uint64_t limit, uint64_t max) {
  return limit == 0 || (max != 0 && max < limit) ? max : limit;
}

}  // namespace

bool HasProjectRules(const Records& r) { return ClusterLevel(r) >= kProjectRulesLevel; }

const Project* FindProject(const Records& r, std::string_view name) {
  const auto key = r.project_names.find(name);
  return key == r.project_names.end() ? nullptr : r.projects.Find(key->second);
}

absl::Status NoProject(std::string_view name) {
  return ObjectDoesNotExist(
      {kinds::kProject, std::string(name)},
      absl::StrCat("project '", std::string(name), "' does not exist; 'project list' shows all"));
}

bool IsInternalName(const Records& r, std::string_view name) {
  if (name.contains('@')) return true;
  return HasProjectRules(r) && std::ranges::any_of(kInternalPrefixes, [name](auto prefix) {
           return name.starts_with(prefix) && name.size() == prefix.size() + kInternalDigits &&
                  name.find_first_not_of("0123456789abcdef", prefix.size()) == name.npos;
         });
}

std::string OwnerOfName(const Records& r, std::string_view name) {
  if (IsInternalName(r, name)) return "";
  for (const auto& [key, project] : r.projects.all()) {
    if (name.starts_with(project.prefix())) return project.name();
  }
  return "";
}

absl::StatusOr<std::string> OwnerOfNew(const Records& r, std::string_view name,
                                       const std::string& asked) {
  if (!r.project.empty()) return r.project;
  std::string of_name = OwnerOfName(r, name);
  if (asked.empty()) return of_name;
  if (FindProject(r, asked) == nullptr) return NoProject(asked);
  if (of_name.empty() || of_name == asked) return asked;
  return InvalidParam(absl::StrCat("the name ", std::string(name), " is reserved for project ",
                                   of_name, "; choose another for project ", asked));
}

absl::Status NameIsReserved(const Records& r, const std::string& project, const Volume& volume) {
  return InvalidParam(absl::StrCat("names that begin with ", FindProject(r, project)->prefix(),
                                   " are reserved for project ", project, "; give ", Called(volume),
                                   " another name, or keep it in that project"));
}

absl::Status CheckNameFitsOwner(const Records& r, const Volume& volume) {
  const std::string owner = OwnerOfName(r, volume.name());
  if (owner.empty() || owner == volume.project()) return absl::OkStatus();
  return NameIsReserved(r, owner, volume);
}

void SetOwner(const Records& r, const std::string& project, Volume& volume) {
  if (project == volume.project()) return;
  volume.set_project(project);
  volume.clear_admin_tags();
  if (project.empty() || volume.snapshot() || !HasProjectRules(r)) return;
  for (const Tag& tag : volume.tags()) volume.add_admin_tags(tag.name());
}

void EndFormerReservations(Records& r, uint64_t volume) {
  if (!HasProjectRules(r) || !r.reservations.contains(volume)) return;
  if (!std::ranges::contains(ExportsOf(IscsiOf(r)), volume, &NamedExport::volume)) {
    r.reservations.Erase(volume);
  }
}

absl::Status FitOwnerToName(const Records& r, uint64_t size_bytes, Volume& volume) {
  if (!volume.project().empty()) {
    return HasProjectRules(r) ? absl::OkStatus() : CheckNameFitsOwner(r, volume);
  }
  SetOwner(r, OwnerOfName(r, volume.name()), volume);
  Volume sized = volume;
  sized.set_size_bytes(size_bytes);
  return CheckQuotas(r, {&sized, 1});
}

void NoteWhoSetTags(const Records& r, const Tags& changes, Volume& volume) {
  if (changes.empty() || volume.project().empty() || volume.snapshot() || !HasProjectRules(r))
    return;
  const auto before = volume.admin_tags();
  volume.clear_admin_tags();
  for (const Tag& tag : volume.tags()) {
    if (HasTag(changes, tag.name()) ? r.project.empty()
                                    : std::ranges::contains(before, tag.name())) {
      volume.add_admin_tags(tag.name());
    }
  }
}

bool IsOfRestore(const Tags& tags) {
  return HasTag(tags, "backup-job") || HasTag(tags, "backup-origin");
}

bool IsWorkOfRestore(const Volume& volume) {
  return volume.name().starts_with(kWorkPrefix) && HasTag(volume.tags(), "backup-job");
}

bool IsOfBackups(const Volume& volume) {
  return IsWorkOfRestore(volume) ||
         (volume.snapshot() && (IsOfSchedule(volume.tags()) || HasTag(volume.tags(), "backup-to")));
}

bool OwnsClient(const Records& r, std::string_view project, uint32_t client) {
  if (project.empty()) return true;
  const ClientRecord* record = r.clients.Find(client);
  const Host* host = record == nullptr ? nullptr : FindHost(r, record->host());
  return host != nullptr && host->project() == project;
}

bool MayUseTemplate(const Records& r, std::string_view project, uint32_t template_id) {
  if (project.empty()) return true;
  const Project* own = FindProject(r, project);
  return own != nullptr &&
         (own->template_ids().empty() || std::ranges::count(own->template_ids(), template_id) > 0);
}

Limits LimitsInForce(const Records& r, const Volume& volume) {
  Limits limits = InForce(volume.limits(), volume.size_bytes());
  if (const Project* project = FindProject(r, volume.project())) {
    limits.set_iops(AtMost(limits.iops(), project->max_iops()));
    limits.set_bandwidth_bytes(AtMost(limits.bandwidth_bytes(), project->max_bandwidth_bytes()));
  }
  return limits;
}

}  // namespace storpool::metadata
