#include "lib/metadata/state/access/quotas.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {
namespace {

struct QuotaKind {
  uint64_t Of(const ProjectAmounts& amounts) const { return (amounts.*amount)(); }
  std::string Text(uint64_t n) const { return is_size ? FormatSize(n) : absl::StrCat(n); }
  bool IsExceeded(const Project& project, const ProjectAmounts& use) const {
    return Of(project.quota()) != 0 && Of(use) > Of(project.quota());
  }

  const char* word;  // as in storpoolctl
  uint64_t (ProjectAmounts::*amount)() const;
  bool is_size;
};
constexpr QuotaKind kQuotaKinds[] = {{"quota", &ProjectAmounts::volume_bytes, true},
                                     {"snapshotQuota", &ProjectAmounts::snapshot_bytes, true},
                                     {"objectQuota", &ProjectAmounts::objects, false}};

// `cause`, with the parts of the use that are easily overlooked, and who can free them.
absl::Status QuotaExceeded(std::string cause, const Records::ProjectUse& use,
                           const QuotaKind& kind) {
  const uint64_t deleted = kind.Of(use.deleted), of_backups = kind.Of(use.of_backups);
  if (deleted != 0) {
    absl::StrAppend(&cause, "; the trash and deleted snapshots that are still needed account for ",
                    kind.Text(deleted));
  }
  if (of_backups != 0) {
    absl::StrAppend(&cause, "; backup schedules and restores account for ", kind.Text(of_backups),
                    ", which only an admin can delete");
  }
  return Because(reasons::kQuotaExceeded, InsufficientResources(absl::StrCat(
                                              cause, "; delete ", deleted == 0 ? "" : "or purge ",
                                              "something, or have an admin raise the quota")));
}

const QuotaKind* KindWithExcessOfBackups(const Project& project, const Records::ProjectUse& use) {
  const QuotaKind* kind = std::ranges::find_if(kQuotaKinds, [&](const QuotaKind& one) {
    return one.IsExceeded(project, use.all) && one.Of(use.of_backups) != 0;
  });
  return kind == std::end(kQuotaKinds) ? nullptr : kind;
}

}  // namespace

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

bool ExceedsQuota(const Project& project, const ProjectAmounts& use) {
  return std::ranges::any_of(kQuotaKinds,
                             [&](const QuotaKind& kind) { return kind.IsExceeded(project, use); });
}

bool HasExcessOfBackups(const Records& r, const Project& project) {
  return HasProjectRules(r) && KindWithExcessOfBackups(project, r.UseOf(project.name())) != nullptr;
}

absl::Status CheckNewUse(const Records& r, const Project& project, const ProjectAmounts& use,
                         bool is_own_action) {
  const Records::ProjectUse present = r.UseOf(project.name());
  bool grows = false;
  for (const QuotaKind& kind : kQuotaKinds) {
    if (kind.Of(use) <= kind.Of(present.all)) continue;
    grows = true;
    if (!kind.IsExceeded(project, use)) continue;
    return QuotaExceeded(absl::StrCat("project ", project.name(), " would exceed its ", kind.word,
                                      " of ", kind.Text(kind.Of(project.quota())), ": it uses ",
                                      kind.Text(kind.Of(present.all)), ", and this needs ",
                                      kind.Text(kind.Of(use) - kind.Of(present.all)), " more"),
                         present, kind);
  }
  // Otherwise a project could enroll and delete volumes without end, and leave their snapshots.
  if (!grows || !is_own_action || !HasExcessOfBackups(r, project)) return absl::OkStatus();
  const QuotaKind& kind = *KindWithExcessOfBackups(project, present);
  return QuotaExceeded(
      absl::StrCat("project ", project.name(), " cannot grow while it exceeds its ", kind.word,
                   " of ", kind.Text(kind.Of(project.quota())), ": it uses ",
                   kind.Text(kind.Of(present.all))),
      present, kind);
}

absl::Status CheckQuotas(const Records& r, std::span<const Volume> added,
                         std::span<const Volume> removed) {
  if (HasProjectRules(r)) return absl::OkStatus();
  std::map<std::string, ProjectAmounts> uses;
  const auto count = [&](const Volume& volume, int sign) {
    const std::string& project = volume.project();
    AddAmounts(volume, sign, uses.try_emplace(project, r.UseOf(project).all).first->second);
  };
  for (const Volume& volume : added) count(volume, 1);
  for (const Volume& volume : removed) count(volume, -1);
  for (const auto& [name, use] : uses) {
    if (const Project* project = FindProject(r, name))
      SP_RETURN_IF_ERROR(CheckNewUse(r, *project, use, !r.project.empty()));
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
