#include "lib/metadata/state/access/projects.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_limits.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

struct QuotaKind {
  const char* word;  // as in storpoolctl
  uint64_t (ProjectAmounts::*amount)() const;
  bool is_size;
};
constexpr QuotaKind kQuotaKinds[] = {{"quota", &ProjectAmounts::volume_bytes, true},
                                     {"snapshotQuota", &ProjectAmounts::snapshot_bytes, true},
                                     {"objectQuota", &ProjectAmounts::objects, false}};

absl::Status CheckGrowth(const Project& project, const Records::ProjectUse& use,
                         const ProjectAmounts& growth, const QuotaKind& kind) {
  const uint64_t quota = (project.quota().*kind.amount)(), used = (use.all.*kind.amount)();
  const auto more = static_cast<int64_t>((growth.*kind.amount)());
  if (quota == 0 || more <= 0 || static_cast<uint64_t>(more) <= quota - std::min(quota, used)) {
    return absl::OkStatus();
  }
  const auto text = [&kind](uint64_t n) { return kind.is_size ? FormatSize(n) : absl::StrCat(n); };
  const uint64_t deleted = (use.deleted.*kind.amount)();
  return Because(
      reasons::kQuotaExceeded,
      InsufficientResources(absl::StrCat(
          "project ", project.name(), " would exceed its ", kind.word, " of ", text(quota),
          ": it uses ", text(used), ", and this needs ", text(static_cast<uint64_t>(more)), " more",
          deleted == 0 ? ""
                       : absl::StrCat("; the trash and deleted snapshots that are still needed ",
                                      "account for ", text(deleted)),
          "; delete ", deleted == 0 ? "" : "or purge ",
          "something, or have an admin raise the quota")));
}

uint64_t AtMost(uint64_t limit, uint64_t max) {
  return limit == 0 || (max != 0 && max < limit) ? max : limit;
}

}  // namespace

const Project* FindProject(const Records& r, std::string_view name) {
  const auto key = r.project_names.find(name);
  return key == r.project_names.end() ? nullptr : r.projects.Find(key->second);
}

absl::Status NoProject(std::string_view name) {
  return ObjectDoesNotExist(
      {kinds::kProject, std::string(name)},
      absl::StrCat("project '", std::string(name), "' does not exist; 'project list' shows all"));
}

std::string OwnerOfName(const Records& r, std::string_view name) {
  if (name.find('@') != std::string_view::npos) return "";
  for (const auto& [key, project] : r.projects.all()) {
    if (name.starts_with(project.prefix())) return project.name();
  }
  return "";
}

std::string OwnerOfNew(const Records& r, std::string_view name) {
  return r.project.empty() ? OwnerOfName(r, name) : r.project;
}

absl::Status CheckNameFitsOwner(const Records& r, const Volume& volume) {
  const std::string owner = OwnerOfName(r, volume.name());
  if (owner.empty() || owner == volume.project()) return absl::OkStatus();
  return InvalidParam(absl::StrCat("names that begin with ", FindProject(r, owner)->prefix(),
                                   " are reserved for project ", owner, "; give ", Called(volume),
                                   " another name, or keep it in that project"));
}

absl::Status FitOwnerToName(const Records& r, uint64_t size_bytes, Volume& volume) {
  if (!volume.project().empty()) return CheckNameFitsOwner(r, volume);
  volume.set_project(OwnerOfName(r, volume.name()));
  Volume sized = volume;
  sized.set_size_bytes(size_bytes);
  return CheckQuotas(r, {&sized, 1});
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

// Sums wrap around, so a difference may be negative.
void AddAmounts(const Volume& volume, int sign, ProjectAmounts& amounts) {
  const auto times = static_cast<uint64_t>(sign);
  amounts.set_objects(amounts.objects() + times);
  if (volume.snapshot()) {
    amounts.set_snapshot_bytes(amounts.snapshot_bytes() + times * volume.size_bytes());
  } else {
    amounts.set_volume_bytes(amounts.volume_bytes() + times * volume.size_bytes());
  }
}

absl::Status CheckQuotas(const Records& r, std::span<const Volume> added,
                         std::span<const Volume> removed) {
  std::map<std::string, ProjectAmounts> growths;
  for (const Volume& volume : added) AddAmounts(volume, 1, growths[volume.project()]);
  for (const Volume& volume : removed) AddAmounts(volume, -1, growths[volume.project()]);
  for (const auto& [name, growth] : growths) {
    const Project* project = FindProject(r, name);
    if (project == nullptr) continue;
    for (const QuotaKind& kind : kQuotaKinds) {
      SP_RETURN_IF_ERROR(CheckGrowth(*project, r.UseOf(name), growth, kind));
    }
  }
  return absl::OkStatus();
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
