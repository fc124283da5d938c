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
  if (job.project().empty() || std::ranges::any_of(projects.projects(), is_it)) {
    return absl::OkStatus();
  }
  return absl::AbortedError(absl::StrCat("this restore was for project ", job.project(),
                                         ", which has been deleted since; cancel the job"));
}

// The ids of projects and snapshots are taken from one counter.
bool IsOfFormerProject(const ProjectListAnswer& projects, const BackupInfo& info) {
  const uint64_t taken = SnapshotNumberOf(info.order());
  const auto had_it = [&](const ProjectInfo& one) {
    return one.project().name() == info.project() && one.project().id() < taken;
  };
  if (!info.project().empty()) return std::ranges::none_of(projects.projects(), had_it);
  return ProjectOfName(projects, info.volume()).project().id() > taken;
}

}  // namespace storpool::backup
