// Commands about templates.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/health/capacity.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

// Room for client data on the disks of one group, copies not taken off.
GroupRoom RoomOf(const metadata::State& state, const metadata::PlannedRooms& rooms,
                 const std::string& name) {
  GroupRoom sum;
  const PlacementGroup* group = state.FindGroup(name);
  if (group == nullptr) return sum;
  for (const uint32_t disk : group->disks()) {
    const auto room = rooms.find(disk);
    if (room == rooms.end()) continue;
    sum.set_capacity_bytes(sum.capacity_bytes() + room->second.usable_bytes());
    sum.set_free_bytes(sum.free_bytes() + room->second.free_bytes());
  }
  return sum;
}

void AddRoom(const metadata::State& state, const metadata::LiveView& live,
             const metadata::PlannedRooms& rooms, TemplateInfo& info) {
  const Template& t = info.template_();
  *info.mutable_place_head() = RoomOf(state, rooms, t.place_head());
  *info.mutable_place_all() = RoomOf(state, rooms, t.place_all());
  *info.mutable_place_tail() = RoomOf(state, rooms, t.place_tail());
  health::TableCapacity capacity = health::CapacityOfTable(t.table(), state, rooms);
  const auto is_heard = [&live](uint32_t disk) { return live.room(disk) != nullptr; };
  if (std::ranges::none_of(state.DisksOfTable(t.table()), is_heard)) capacity.available_bytes = 0;
  info.set_capacity_bytes(capacity.capacity_bytes);
  info.set_free_bytes(capacity.available_bytes);
}

// What lies on the template's tables, as far as disks have said.
void AddStored(const metadata::State& state, const metadata::ChainSizes& sizes,
               TemplateInfo& info) {
  for (const auto& [id, table] : state.tables()) {
    if (table.template_id() != info.template_().id()) continue;
    for (const uint32_t chain : state.ChainsOfTable(table.id())) {
      const metadata::ChainRecord& record = *state.FindChain(chain);
      const uint64_t bytes = sizes.Of(record);
      info.set_stored_bytes(info.stored_bytes() + bytes);
      for (const ChainMember& m : record.config().named().members()) {
        if (m.role() == CHAIN_ROLE_SERVING) info.set_raw_bytes(info.raw_bytes() + bytes);
      }
    }
  }
}

void AddVolumes(const metadata::State& state, const std::string& project, TemplateInfo& info) {
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.template_id() != info.template_().id() || volume.has_trash()) continue;
    if (!metadata::Owns(project, volume.project())) continue;
    if (!volume.snapshot()) {
      info.set_volumes(info.volumes() + 1);
      info.set_volumes_size_bytes(info.volumes_size_bytes() + volume.size_bytes());
    } else {
      info.set_snapshots(info.snapshots() + 1);
      info.set_snapshots_removing(info.snapshots_removing() + volume.deleted());
      info.set_snapshots_size_bytes(info.snapshots_size_bytes() + volume.size_bytes());
    }
  }
  const Volume* parent = state.FindVolume(info.template_().parent());
  if (parent != nullptr && metadata::Sees(project, *parent)) {
    info.set_parent_name(metadata::NameOf(*parent));
  }
}

// Schedulers place volumes by these two figures.
void LimitToQuota(const metadata::State& state, const Project& project, TemplateInfo& info) {
  const uint64_t quota = project.quota().volume_bytes();
  if (quota == 0) return;
  const uint64_t used = std::min(quota, state.records().UseOf(project.name()).all.volume_bytes());
  info.set_capacity_bytes(std::min(info.capacity_bytes(), quota));
  info.set_free_bytes(std::min(info.free_bytes(), quota - used));
}

}  // namespace

void Admin::Call(const TemplateListRequest& request, Done<TemplateListAnswer> done) {
  TemplateListAnswer answer;
  const metadata::ChainSizes sizes(state(), live());
  const metadata::PlannedRooms rooms =
      metadata::RoomsAsPlanned(state(), live(), metadata::Unheard::kFullyWritten);
  const std::string& project = done.caller().project();
  for (const auto& [id, t] : state().templates()) {
    if (!metadata::MayUseTemplate(state(), project, t.id())) continue;
    if (!request.name().empty() && t.name() != request.name()) continue;
    TemplateInfo* info = answer.add_templates();
    *info->mutable_template_() = t;
    info->set_chains(state().FindTable(t.table())->chains());
    AddVolumes(state(), project, *info);
    AddRoom(state(), live(), rooms, *info);
    const Project* own = metadata::FindProject(state(), project);
    own != nullptr ? LimitToQuota(state(), *own, *info) : AddStored(state(), sizes, *info);
  }
  if (!request.name().empty() && answer.templates().empty()) {
    return done(metadata::ObjectDoesNotExist(
        {kinds::kTemplate, request.name()},
        absl::StrCat("there is no template ", request.name(), "; see template list")));
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const TemplateCreateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  metadata::CreateTemplate& create = *command.mutable_create_template();
  create.set_name(request.name());
  create.set_replication(request.replication());
  create.set_place_all(request.place_all());
  create.set_place_head(request.place_head());
  create.set_place_tail(request.place_tail());
  create.set_size_bytes(request.size_bytes());
  if (request.has_limits()) *create.mutable_limits() = request.limits();
  create.set_parent(request.parent());
  create.set_min_copies(request.min_copies());
  create.set_chains(request.chains());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const TemplateUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_update_template()->mutable_update() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const TemplateDeleteRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_delete_template()->set_name(request.name());
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
