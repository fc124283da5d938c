// Commands about volumes.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/pages.h"
#include "lib/api/repeats.h"
#include "lib/base/size.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volume_version.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {

namespace {

// Of a project that may use only some templates: its parent's if that is among them, else the
// first.
absl::StatusOr<std::string> TemplateInProject(const metadata::State& state, const Project& project,
                                              const VolumeCreateRequest& request) {
  const absl::StatusOr<Volume> parent =
      state.FindVolume(request.parent().empty() ? request.base_on() : request.parent());
  std::vector<uint32_t> ids(project.template_ids().begin(), project.template_ids().end());
  if (parent.ok() && std::ranges::count(ids, parent->template_id()) > 0) {
    ids.insert(ids.begin(), parent->template_id());
  }
  for (const uint32_t id : ids) {
    if (const Template* found = state.FindTemplate(id)) return found->name();
  }
  return metadata::InvalidParam(absl::StrCat("the templates of project ", project.name(),
                                             " were deleted; have an admin allow another"));
}

}  // namespace

std::vector<const Volume*> Admin::ByName(bool snapshots, const std::string& project) const {
  std::vector<const Volume*> sorted;
  for (const auto& [id, volume] : state().volumes()) {
    if (!metadata::Owns(project, volume.project())) continue;
    if (volume.snapshot() == snapshots && !volume.has_trash()) sorted.push_back(&volume);
  }
  std::ranges::stable_sort(sorted, {}, [](const Volume* v) { return std::string_view(v->name()); });
  return sorted;
}

// The nearest snapshot below it, in its own line or a foreign parent's; nullptr if there is none.
const Volume* Admin::ParentOf(const Volume& volume, const std::string& project) const {
  uint64_t lineage = volume.lineage();
  uint32_t layer = volume.snapshot() ? volume.layer() : state().NewestLayer(lineage);
  while (true) {
    layer = state().NextOlder(lineage, layer);
    if (layer == 0) {
      const Line* line = state().FindLine(lineage);
      if (line == nullptr || !line->has_foreign_parent()) return nullptr;
      lineage = line->parent_lineage();
      layer = line->parent_layer();
    }
    const metadata::LayerRecord* record = state().FindLayer(lineage, layer);
    if (record == nullptr) return nullptr;
    const Volume* snapshot = state().FindVolume(record->snapshot());
    if (snapshot != nullptr && metadata::Sees(project, *snapshot)) return snapshot;
  }
}

void Admin::DescribeSnapshot(const Volume& snapshot, const std::string& project,
                             VolumeInfoAnswer& info) const {
  const Volume* on = state().FindVolume(snapshot.on_volume());
  if (on != nullptr && (on->has_trash() || !metadata::Owns(project, on->project()))) on = nullptr;
  info.set_on_volume(on == nullptr ? "-" : metadata::NameOf(*on));
  if (on == nullptr) info.mutable_volume()->set_on_volume(0);
  if (!metadata::Owns(project, snapshot.project())) return info.mutable_volume()->clear_project();
  const bool newer = state().NextNewer(snapshot.lineage(), snapshot.layer()) != 0;
  info.set_children(state().Clones(snapshot.lineage(), snapshot.layer()) + (newer ? 1 : 0));
}

VolumeInfoAnswer Admin::Describe(const Volume& volume, const std::string& project) const {
  VolumeInfoAnswer info;
  *info.mutable_volume() = state().Shown(volume);
  info.set_version(metadata::VersionOf(volume));
  *info.mutable_limits_in_force() = metadata::LimitsInForce(state(), volume);
  info.set_chunks(static_cast<uint32_t>((volume.size_bytes() + kChunkBytes - 1) / kChunkBytes));
  const Line* line = state().FindLine(volume.lineage());
  if (line != nullptr) *info.mutable_table() = *state().FindTable(line->table());
  if (const Volume* parent = ParentOf(volume, project)) {
    info.set_parent_name(metadata::NameOf(*parent));
    info.set_parent_global_id(parent->global_id());
  }
  if (volume.snapshot()) {
    DescribeSnapshot(volume, project, info);
    return info;
  }
  auto it = state().layers().lower_bound({volume.lineage(), 0});
  for (; it != state().layers().end() && it->first.first == volume.lineage(); ++it) {
    const Volume* snapshot = state().FindVolume(it->second.snapshot());
    if (snapshot == nullptr || !metadata::Sees(project, *snapshot)) continue;
    info.set_snapshots(info.snapshots() + 1);
  }
  return info;
}

void Admin::Call(const VolumeListRequest& request, Done<VolumeListAnswer> done) {
  const std::string& project = done.caller().project();
  const absl::StatusOr<VolumePage> page =
      PageOfVolumes(state(), project, request.filter(), request.page_size(), request.page(),
                    [](const Volume& volume) { return !volume.snapshot() && !volume.has_trash(); });
  page.ok() ? done(Describe(*page, project)) : done(page.status());
}

VolumeListAnswer Admin::Describe(const VolumePage& page, const std::string& project) const {
  VolumeListAnswer answer;
  for (const Volume* volume : page.volumes) *answer.add_volumes() = Describe(*volume, project);
  answer.set_next_page(page.next);
  answer.set_generation(generation());
  return answer;
}

void Admin::Call(const SnapshotListRequest& request, Done<VolumeListAnswer> done) {
  absl::StatusOr<Volume> volume;
  if (!request.volume().empty()) {
    volume = Find(request.volume(), KindAsked(request));
    if (!volume.ok()) return done(volume.status());
  }
  const std::string& project = done.caller().project();
  const absl::StatusOr<VolumePage> page =
      PageOfVolumes(state(), project, request.filter(), request.page_size(), request.page(),
                    [&, all = request.volume().empty()](const Volume& one) {
                      return one.snapshot() && (all || state().IsAncestor(one, *volume));
                    });
  page.ok() ? done(Describe(*page, project)) : done(page.status());
}

void Admin::Call(const VolumeInfoRequest& request, Done<VolumeInfoAnswer> done) {
  const absl::StatusOr<Volume> volume = Find(request.name(), KindAsked(request));
  if (!volume.ok()) return done(volume.status());
  VolumeInfoAnswer answer = Describe(*volume, done.caller().project());
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::AfterOperation(uint64_t operation, metadata::Caller caller,
                           absl::AnyInvocable<void(absl::Status)> then) {
  if (operation == 0) return then(absl::OkStatus());
  leader_.WaitUntil(
      [operation](const metadata::State& s, const metadata::LiveView&) {
        return !s.operations().contains(operation);
      },
      Duration(), std::move(then), std::move(caller));
}

absl::Status Admin::FailureOf(uint64_t operation) const {
  const std::string why = live().failure(operation);
  return metadata::BusyForNow(
      absl::StrCat("the snapshot could not be created: ", why.empty() ? "it was aborted" : why,
                   "; I/O continues; try again"));
}

void Admin::Call(const VolumeCreateRequest& request, Done<VolumeCreateAnswer> done) {
  metadata::Command command;
  *command.mutable_create_volume()->mutable_create() = request;
  const Project* project = metadata::FindProject(state(), done.caller().project());
  if (project != nullptr && !project->template_ids().empty() && request.template_name().empty()) {
    const absl::StatusOr<std::string> chosen = TemplateInProject(state(), *project, request);
    if (!chosen.ok()) return done(chosen.status());
    command.mutable_create_volume()->mutable_create()->set_template_name(*chosen);
  }
  command.mutable_create_volume()->set_now_seconds(clock_.WallSeconds());
  NameRequest(request.request_id(), request, done.caller(), command);
  metadata::Caller asker = done.caller();
  auto created = [this, done = std::move(done)](absl::StatusOr<metadata::CommandResult> r) mutable {
    if (!r.ok()) return done(r.status());
    metadata::Caller caller = done.caller();
    auto report = [this, r = *r, done = std::move(done)](const absl::Status& waited) mutable {
      if (!waited.ok()) return done(waited);
      const Volume* volume = state().FindVolume(r.id());
      if (volume == nullptr && r.operation() != 0) return done(FailureOf(r.operation()));
      VolumeCreateAnswer answer;
      // A request that is repeated may have been done so long ago that the volume is gone.
      answer.set_name(volume == nullptr ? absl::StrCat("~", r.global_id())
                                        : metadata::NameOf(*volume));
      answer.set_global_id(r.global_id());
      answer.set_generation(generation());
      done(std::move(answer));
    };
    // A clone of a volume that is attached comes with its snapshot, or not at all.
    AfterOperation(r->operation(), std::move(caller), std::move(report));
  };
  ProposeOrAwaitMerge(std::move(command), std::move(asker), std::move(created));
}

void Admin::Call(const VolumeDeleteRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_delete_volume()->mutable_remove() = request;
  NameRequest(request.request_id(), request, done.caller(), command);
  const metadata::Caller asker = done.caller();
  auto deleted = [this, done = std::move(done)](
                     const absl::StatusOr<metadata::CommandResult>& result) mutable {
    if (!result.ok()) return done(result.status());
    ChangeAnswer answer;
    answer.set_generation(result->generation());
    const Volume* volume = state().FindVolume(result->id());
    if (volume != nullptr && volume->has_trash()) {
      answer.set_info(absl::StrCat("moved to the trash; to restore it: volume ~",
                                   volume->global_id(), " undelete"));
    }
    done(std::move(answer));
  };
  Propose(std::move(command), asker, std::move(deleted));
}

void Admin::Call(const VolumeFreezeRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  VolumeFreezeRequest& freeze = *command.mutable_freeze_volume()->mutable_freeze();
  freeze = request;
  if (const absl::Status s = ResolveDeleteTime(freeze); !s.ok()) return done(s);
  Change(std::move(command), std::move(done));
}

void Admin::Call(const VolumeRevertRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_revert_volume()->mutable_revert() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const VolumeRebaseRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_rebase_volume()->mutable_rebase() = request;
  const absl::StatusOr<Volume> volume = state().FindVolume(request.name(), request.snapshot());
  metadata::BeginMerge merge;
  if (volume.ok()) merge.set_lineage(volume->lineage());
  const auto running = state().merges().find(merge.lineage());
  if (state().cluster_level() < model::kMergesLevel || !request.parent().empty() ||
      metadata::LayersToMerge(state().records(), merge.lineage(), merge.merge()).empty() ||
      (running != state().merges().end() && !metadata::IsAutomaticMerge(running->second))) {
    return Change(std::move(command), std::move(done));
  }
  // A partial copy cannot be taken back, so the whole must fit.
  auto measured =
      [this, command, volume = *volume, done = std::move(done)](
          const absl::StatusOr<std::vector<metadata::MergeGauge::Amounts>>& row) mutable {
        if (absl::IsAborted(row.status())) {  // Its parents have changed.
          return Call(command.rebase_volume().rebase(), std::move(done));
        }
        if (!row.ok()) {
          return done(metadata::BusyForNow(
              absl::StrCat("what ", metadata::Called(volume), " must copy cannot be measured now: ",
                           row.status().message(), "; see 'explain', and try again")));
        }
        const uint64_t bytes = metadata::SumOf(*row).copied_bytes;
        if (const uint32_t disk =
                metadata::DiskShortForMerge(state(), live(), volume.lineage(), bytes)) {
          return done(metadata::InsufficientResources(absl::StrCat(
              metadata::Called(volume), " must copy ", FormatSize(bytes),
              " from its parents, for which disk ", disk,
              " lacks space; free some, add disks, or let other copies in 'task list' end")));
        }
        command.mutable_rebase_volume()->set_copied_bytes(bytes);
        Change(std::move(command), std::move(done));
      };
  leader_.merge_gauge().Measure(merge, std::move(measured));
}

}  // namespace storpool::api
