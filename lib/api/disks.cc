// Commands about disks and placement groups.
#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/health/damage.h"
#include "lib/health/disk_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

constexpr Duration kScrubPatience = Duration::Seconds(5);

// In one pass: there may be thousands of disks, and tens of thousands of chains.
void CountChains(const metadata::State& state, const metadata::LiveView& live,
                 DiskListAnswer& answer) {
  std::map<uint32_t, DiskInfo*> infos;
  for (DiskInfo& info : *answer.mutable_disks()) infos[info.disk().id()] = &info;
  for (const auto& [raw, chain] : state.chains()) {
    for (const ChainMember& m : chain.config().named().members()) {
      const auto found = infos.find(m.disk());
      if (found == infos.end()) continue;
      DiskInfo& info = *found->second;
      info.set_chains(info.chains() + 1);
      if (m.role() != CHAIN_ROLE_SYNCING) continue;
      info.set_chains_syncing(info.chains_syncing() + 1);
      const ResyncLeft* left = live.resync(static_cast<uint32_t>(raw), m.disk());
      if (left != nullptr) info.set_syncing_bytes(info.syncing_bytes() + left->left_bytes());
    }
  }
}

// A repair covers the differences that either of the two disks reports.
absl::StatusOr<ScrubOrder> ScrubOrderFor(const DiskScrubRequest& request,
                                         const metadata::State& state,
                                         const metadata::LiveView& live) {
  ScrubOrder order;
  order.set_action(request.action());
  if (request.action() != SCRUB_ACTION_REPAIR) return order;
  if (state.cluster_level() < model::kRecoveryLevel) {
    return remedy::Advise(absl::FailedPreconditionError(
                              absl::StrCat("a repair needs feature level ", model::kRecoveryLevel)),
                          "run '{command}'", {"storpoolctl metadata level raise"}, ": ");
  }
  const uint32_t target = request.disk(), source = request.source_disk();
  for (const auto& [disk, other] : {std::pair(target, source), std::pair(source, target)}) {
    const metadata::DiskRecord* record = state.FindDisk(disk);
    if (record == nullptr || record->disk().state() != Disk::UP || live.room(disk) == nullptr) {
      return metadata::InvalidParam(absl::StrCat("disk ", disk, " is not up; see disk list"));
    }
    const DiskScrub scrub = health::WithNames(live.room(disk)->scrub(), state);
    for (const MirrorDifference& found : scrub.differences()) {
      if (found.other_disk() != other || !found.has_chain()) continue;
      if (!request.volume().empty() && found.first().volume() != request.volume()) continue;
      (*order.add_repairs() = found).set_other_disk(source);
    }
  }
  if (!order.repairs().empty()) return order;
  return remedy::Advise(
      metadata::InvalidParam(
          absl::StrCat("no scrub has found a difference between disks ", target, " and ", source,
                       request.volume().empty() ? "" : " in volume ", request.volume())),
      "run '{command}'", {{"storpoolctl disk $0 scrub start", target}}, ": ");
}

// All that a project learns of a disk. OpenStack's driver adds these up.
DiskInfo SpaceOfDisk(const DiskInfo& whole) {
  DiskInfo info;
  info.mutable_disk()->set_id(whole.disk().id());
  info.mutable_disk()->set_node(whole.disk().node());
  info.mutable_disk()->set_state(whole.disk().state());
  info.mutable_disk()->set_size_bytes(whole.disk().size_bytes());
  info.set_usable_bytes(whole.usable_bytes());
  info.set_stored_bytes(whole.stored_bytes());
  info.set_free_bytes(whole.free_bytes());
  info.set_left_generation(whole.left_generation());
  return info;
}

}  // namespace

void Admin::Call(const DiskListRequest&, Done<DiskListAnswer> done) {
  DiskListAnswer answer;
  for (const auto& [id, record] : state().disks()) {
    DiskInfo* info = answer.add_disks();
    *info->mutable_disk() = record.disk();
    const health::DiskReason why = health::ReasonOf(record, state(), live());
    info->mutable_disk()->set_state_reason(why.text);
    if (!why.text.empty() && state().cluster_level() >= model::kCausesLevel)
      *info->mutable_disk()->mutable_state_cause() = why.cause;
    const uint32_t disk = record.disk().id();
    if (record.disk().state() != Disk::UP) {
      info->set_left_generation(record.left_generation());
      info->set_down_since_seconds(record.down_since_seconds());
    }
    if (const Node* node = state().FindNode(record.disk().node())) {
      info->set_node_name(node->name());
      info->set_host(metadata::HostOfNode(state(), live(), node->id()));
    }
    const DiskDevice* device = live().device(disk);
    *info->mutable_device() = device != nullptr ? *device : record.device();
    info->set_locked(live().locked(record.disk()) != nullptr);
    if (const auto percent = live().opened_percent(record.disk())) {
      info->set_opened_percent(*percent);
    }
    if (const DiskRoom* room = live().room(disk)) {
      if (record.disk().state() == Disk::UP) {
        info->set_grown_bytes(room->grown_bytes());
        if (room->has_scrub()) *info->mutable_scrub() = health::WithNames(room->scrub(), state());
        if (room->has_health()) *info->mutable_health() = room->health();
        if (room->has_keys()) *info->mutable_keys() = room->keys();
        if (room->has_journal()) *info->mutable_journal() = room->journal();
      }
      info->set_usable_bytes(room->usable_bytes());
      info->set_stored_bytes(room->stored_bytes());
      info->set_free_bytes(room->free_bytes());
      info->set_entries(room->entries());
      info->set_reads(room->reads());
      info->set_read_bytes(room->read_bytes());
      info->set_writes(room->writes());
      info->set_written_bytes(room->written_bytes());
    }
    for (std::string& group : health::GroupsOf(disk, state()))
      info->add_placement_groups(std::move(group));
    const auto& working = live().activities().disks();
    if (working.contains(disk)) *info->mutable_rates() = working.at(disk).rates();
    if (const auto left = leader_.disk_losses().RebuildIn(disk, clock_.Now());
        left && !leader_.disk_losses().ProspectOf(disk).is_hopeless()) {
      info->set_rebuild_in_seconds(static_cast<uint64_t>(left->millis() + 999) / 1000);
    }
  }
  CountChains(state(), live(), answer);
  if (!done.caller().project().empty()) {
    for (DiskInfo& info : *answer.mutable_disks()) info = SpaceOfDisk(info);
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const DiskForgetRequest& request, Done<ChangeAnswer> done) {
  const metadata::DiskRecord* disk = state().FindDisk(request.disk());
  const bool is_away = disk != nullptr && disk->disk().state() != Disk::UP;
  const uint32_t chains = is_away ? health::ChainsOnlyOn(request.disk(), state()) : 0;
  if (chains > 0 && !request.force()) {
    return done(remedy::Advise(
        metadata::Busy(absl::StrCat("disk ", request.disk(), " has the only copy of ", chains,
                                    " chains, or their other copies are down: bring back this "
                                    "disk or another copy")),
        "if it is dead or its node is powered off for good, '{words}' gives it up, and 'recover' "
        "shows what is left",
        {{"storpoolctl disk $0 forget force yes", request.disk()}}));
  }
  if (const absl::Status needed = health::CheckMayBeGivenUp(request.disk(), leader_);
      !needed.ok() && !request.force()) {
    return done(remedy::Advise(needed, "if it is dead, '{words}' gives it up",
                               {{"storpoolctl disk $0 forget force yes", request.disk()}}));
  }
  metadata::Command command;
  command.mutable_forget_disk()->set_disk(request.disk());
  metadata::Caller caller = done.caller();
  // Its node may still hold the drive, and would refuse a new disk with that id or path. The order
  // fails only if the node is not connected, and a dead node is the usual reason to forget a disk.
  auto release = [this, id = request.disk(), node = is_away ? disk->disk().node() : 0,
                  done = std::move(done)](absl::StatusOr<ChangeAnswer> answer) mutable {
    DriveOrder order;
    order.set_remove(id);
    if (answer.ok()) leader_.drive_orders().Send(node, order).IgnoreError();
    done(std::move(answer));
  };
  Change(std::move(command), Done<ChangeAnswer>{std::move(release), std::move(caller)});
}

void Admin::Call(const DiskEjectRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_eject_disk()->set_disk(request.disk());
  command.mutable_eject_disk()->set_bring_back(request.bring_back());
  command.mutable_eject_disk()->set_now_seconds(clock_.WallSeconds());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const DiskScrubRequest& request, Done<ChangeAnswer> done) {
  const uint32_t id = request.disk();
  const metadata::DiskRecord* disk = state().FindDisk(id);
  if (disk == nullptr) {
    return done(metadata::ObjectDoesNotExist(
        {kinds::kDisk, id}, absl::StrCat("there is no disk ", id, "; disk list shows all")));
  }
  if (request.action() == SCRUB_ACTION_UNSPECIFIED || !ScrubAction_IsValid(request.action())) {
    return done(
        metadata::InvalidParam("the scrub action must be start, pause, continue or repair"));
  }
  const absl::StatusOr<ScrubOrder> wanted = ScrubOrderFor(request, state(), live());
  if (!wanted.ok()) return done(wanted.status());
  const absl::StatusOr<uint64_t> order = leader_.OrderScrub(disk->disk(), *wanted);
  if (!order.ok()) return done(order.status());
  metadata::Caller caller = done.caller();
  leader_.WaitUntil(
      [id, order = *order](const metadata::State&, const metadata::LiveView& live) {
        return live.room(id)->scrub_order() >= order;
      },
      kScrubPatience,
      [this, id, done = std::move(done)](const absl::Status& waited) mutable {
        if (!waited.ok()) {
          return done(metadata::BusyForNow(
              absl::StrCat("the node of disk ", id, " does not answer; see service list")));
        }
        ChangeAnswer answer;
        answer.set_generation(generation());
        done(std::move(answer));
      },
      std::move(caller));
}

void Admin::Call(const DiskUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  metadata::UpdateDisk& update = *command.mutable_update_disk();
  update.set_disk(request.disk());
  if (request.has_description()) update.set_description(request.description());
  if (request.has_soft_eject()) update.set_soft_eject(request.soft_eject());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const PlacementGroupListRequest& request, Done<PlacementGroupListAnswer> done) {
  PlacementGroupListAnswer answer;
  const std::string& project = done.caller().project();
  for (const auto& [id, group] : state().groups()) {
    const auto is_usable_on = [&, &name = group.name()](const auto& entry) {
      const Template& t = entry.second;
      return metadata::MayUseTemplate(state(), project, t.id()) &&
             (t.place_all() == name || t.place_head() == name || t.place_tail() == name);
    };
    if (!project.empty() && std::ranges::none_of(state().templates(), is_usable_on)) continue;
    if (request.name().empty() || group.name() == request.name()) *answer.add_groups() = group;
  }
  if (!request.name().empty() && answer.groups().empty()) {
    return done(metadata::ObjectDoesNotExist(
        {kinds::kPlacementGroup, request.name()},
        absl::StrCat("there is no placementGroup ", request.name(), "; see placementGroup list")));
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const PlacementGroupUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  metadata::UpdateGroup& update = *command.mutable_update_group();
  update.set_name(request.name());
  update.set_rename(request.rename());
  *update.mutable_add_disks() = request.add_disks();
  *update.mutable_remove_disks() = request.remove_disks();
  update.set_only_create(request.only_create());
  if (request.has_encrypted_only()) update.set_encrypted_only(request.encrypted_only());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const PlacementGroupDeleteRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_delete_group()->set_name(request.name());
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
