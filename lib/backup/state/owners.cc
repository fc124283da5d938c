#include "lib/backup/state/owners.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/ids.h"

namespace storpool::backup {

const ProjectInfo& ProjectOfName(const ProjectListAnswer& projects, const std::string& name) {
  for (const ProjectInfo& one : projects.projects()) {
    if (name.starts_with(one.project().prefix()) && !name.contains('@')) return one;
  }
  return ProjectInfo::default_instance();
}

absl::Status CheckProjectOfJob(const ProjectListAnswer& projects, const BackupJob& job) {
  const auto is_it = [&](const ProjectInfo& one) {
    return one.project().name() == job.project() && one.project().id() == job.project_id();
  };
  const Project& now = ProjectOfName(projects, job.request().target().name()).project();
  if (now.id() != 0 && now.name() != job.project()) {
    return absl::AbortedError(absl::StrCat("project ", now.name(),
                                           " was created during this restore, and has the prefix "
                                           "of its name; cancel the job, and restore again"));
  }
  if (job.project().empty() || std::ranges::any_of(projects.projects(), is_it)) {
    return absl::OkStatus();
  }
  return absl::AbortedError(absl::StrCat("this restore was for project ", job.project(),
                                         ", which has been deleted since; cancel the job"));
}

// The ids of projects and snapshots are taken from one counter.
bool IsOfFormerProject(const ProjectListAnswer& projects, const BackupInfo& info,
                       const Volume* volume) {
  const Project& now = ProjectOfName(projects, info.volume()).project();
  if (volume != nullptr && (volume->name() == info.volume() ||
                            (!now.name().empty() && volume->project() == now.name()))) {
    return false;
  }
  const uint64_t taken = SnapshotNumberOf(info.order());
  const auto had_it = [&](const ProjectInfo& one) {
    return one.project().name() == info.project() && one.project().id() < taken;
  };
  return now.id() > taken ||
         (!info.project().empty() && std::ranges::none_of(projects.projects(), had_it));
}

std::string IdentityOf(const Project& project) {
  return project.name().empty() ? "" : absl::StrCat(project.name(), ":", project.id());
}

}  // namespace storpool::backup
