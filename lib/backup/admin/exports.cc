// What StorPool's calls need beyond single jobs: several deletions, and the end of an export.
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/backup/admin/calls.h"
#include "lib/backup/admin/steps.h"
#include "lib/backup/state/jobs.h"
#include "lib/metadata/state/errors.h"

namespace storpool::backup {
namespace {

using ChangeSteps = StepsTo<BackupChangeAnswer>;

constexpr uint32_t kDeletionSeconds = 30;

void DeleteNext(const ChangeSteps& steps, std::vector<BackupJobCreateRequest> left) {
  if (left.empty()) return steps.answer({});
  BackupJobCreateRequest request = std::move(left.back());
  left.pop_back();
  request.set_kind(JobKind::DELETE);
  const auto go_on = [steps, left](const absl::StatusOr<BackupJobAnswer>& job) {
    job.ok() ? DeleteNext(steps, left) : steps.fail(job.status());
  };
  RunJob(steps.commands, request, IsDelayed(request) ? 1 : kDeletionSeconds, {go_on, steps.caller});
}

// Cancels the uploads of the export, if forced to. Returns whether there were any.
absl::StatusOr<bool> CancelUploads(const UnexportRequest& request, const std::string& id,
                                   State& state) {
  const size_t cancelled = std::erase_if(state.jobs, [&](const auto& entry) {
    const BackupJob& job = entry.second;
    return IsActive(job) && !job.request().snapshot().empty() && job.items_size() == 1 &&
           SnapshotIdOf(job.items(0).backup()) == id &&
           (request.location.empty() ||
            request.location == NameOfLocation(state, job.location_key()));
  });
  if (cancelled == 0 || request.force) return cancelled > 0;
  return metadata::Busy(
      absl::StrCat("snapshot ", request.snapshot, " is still being uploaded; wait, or use force"));
}

// `id` is empty if the snapshot does not exist any more.
void DeleteExports(const ChangeSteps& steps, const UnexportRequest& request, const std::string& id,
                   bool has_cancelled) {
  const auto choose = [=](const absl::StatusOr<BackupListAnswer>& all) {
    if (!all.ok()) return steps.fail(all.status());
    std::vector<BackupJobCreateRequest> deletions;
    for (const BackupInfo& info : all->backups()) {
      const bool is_meant =
          id.empty() ? info.snapshot() == request.snapshot || "~" + info.id() == request.snapshot
                     : SnapshotNumberOf(info.order()) == NumberOfGlobalId(id);
      if (!is_meant || !info.exported() || ClusterOf(info.series()) != all->cluster()) continue;
      deletions.emplace_back().set_location(info.location());
      deletions.back().set_backup(info.id());
    }
    if (!deletions.empty() || has_cancelled) return DeleteNext(steps, std::move(deletions));
    steps.fail(metadata::ObjectDoesNotExist(
        {kinds::kSnapshot, request.snapshot},
        absl::StrCat("snapshot ", request.snapshot, " is not exported; ExportsList shows all")));
  };
  BackupListRequest list;
  list.set_location(request.location);
  Call(steps.commands, list, {choose, steps.caller});
}

}  // namespace

void DeleteBackups(api::Commands& commands, const std::vector<BackupJobCreateRequest>& requests,
                   api::Done<BackupChangeAnswer> done) {
  DeleteNext(Begin(commands, std::move(done)), {requests.rbegin(), requests.rend()});
}

void Unexport(api::Commands& commands, const UnexportRequest& request,
              api::Done<BackupChangeAnswer> done) {
  const ChangeSteps steps = Begin(commands, std::move(done));
  VolumeInfoRequest find;
  find.set_name(request.snapshot);
  find.set_snapshot(true);
  steps.Try(find, [steps, request](const absl::StatusOr<VolumeInfoAnswer>& found) {
    if (!found.ok() && !absl::IsNotFound(found.status())) return steps.fail(found.status());
    const std::string id = found.ok() ? found->volume().global_id() : "";
    const auto has_cancelled = std::make_shared<bool>();
    steps.ChangeState(
        [=](State& state) {
          const absl::StatusOr<bool> cancelled = CancelUploads(request, id, state);
          *has_cancelled = cancelled.value_or(false);
          return cancelled.status();
        },
        [=](const State&) { DeleteExports(steps, request, id, *has_cancelled); });
  });
}

}  // namespace storpool::backup
