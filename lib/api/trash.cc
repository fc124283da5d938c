// Commands about the trash.
#include <set>
#include <utility>

#include "lib/api/admin.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"

namespace storpool::api {

void Admin::Call(const TrashListRequest&, Done<TrashListAnswer> done) {
  std::set<uint64_t> lineages;
  for (const auto& [version, id] : state().records().trash) {
    const Volume& volume = *state().FindVolume(id);
    if (metadata::Owns(done.caller().project(), volume.project()))
      lineages.insert(volume.lineage());
  }
  metadata::Caller caller = done.caller();
  auto report = [this, lineages,
                 done = std::move(done)](absl::StatusOr<metadata::Leader::Space> space) mutable {
    if (!space.ok()) return done(space.status());
    TrashListAnswer answer;
    for (const auto& [version, id] : state().records().trash) {
      const Volume& volume = *state().FindVolume(id);
      if (!metadata::Owns(done.caller().project(), volume.project())) continue;
      TrashListAnswer::One& one = *answer.add_volumes();
      *one.mutable_volume() = state().Shown(volume);
      one.mutable_volume()->mutable_name()->erase(0, 1);  // the "*" of what is deleted
      one.set_left_seconds(leader_.trash_purger().LeftSeconds(volume));
      const uint64_t lineage = volume.lineage();
      if (!space->missing.empty() || !lineages.contains(lineage)) continue;
      one.set_stored_bytes(space->layers[{lineage, state().NewestLayer(lineage)}].stored_bytes());
    }
    answer.set_retention_seconds(state().cluster().settings().trash_retention_seconds());
    answer.set_generation(generation());
    done(std::move(answer));
  };
  leader_.AskSpace(lineages, std::move(report), std::move(caller));
}

void Admin::Call(const VolumeUndeleteRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_undelete_volume()->mutable_undelete() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const TrashPurgeRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_purge_trash() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const TrashConfirmRequest&, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_confirm_trash();
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
