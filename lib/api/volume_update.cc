// Changes to a volume. A move is refused if its destination lacks the space for the volume's data,
// besides the data that is still to be copied there. A return needs only the space of the changes.
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/repeats.h"
#include "lib/base/size.h"
#include "lib/health/capacity.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {

namespace {

std::set<uint32_t> DisksOf(const metadata::State& state, const Table& table) {
  std::set<uint32_t> disks;
  for (const auto& [name, copies] : metadata::CopiesByGroupOf(table)) {
    const PlacementGroup* group = metadata::FindGroup(state.records(), name);
    if (group != nullptr) disks.insert(group->disks().begin(), group->disks().end());
  }
  return disks;
}

// Volumes that a move or promotion is copying to disks of `place`, with their replication.
std::map<std::string, uint32_t> CopiedTo(const metadata::State& state, const Table& place) {
  const std::set<uint32_t> disks = DisksOf(state, place);
  std::map<std::string, uint32_t> by_global_id;
  for (const auto& [lineage, fill] : state.fills()) {
    const Volume* volume = state.FindVolume(fill.volume());
    if (fill.done() || fill.returns() || volume == nullptr) continue;
    const Table& table = *state.FindTable(state.FindLine(lineage)->table());
    const auto is_shared = [&disks](uint32_t disk) { return disks.contains(disk); };
    if (std::ranges::any_of(DisksOf(state, table), is_shared) &&
        state.FindVolume("~" + volume->global_id(), /*snapshot=*/false).ok()) {
      by_global_id[volume->global_id()] = table.replication();
    }
  }
  return by_global_id;
}

// What its parents have, less what it has itself.
uint64_t BytesToCopy(const SpaceListAnswer::One& one) {
  const uint64_t all = std::min(one.size_bytes(), one.space_used_bytes() - one.stored_bytes());
  return all - std::min(all, one.stored_bytes());
}

std::string DescribeReturn(const metadata::State& state, const Volume& volume) {
  return absl::StrCat("the move is cancelled",
                      state.fills().contains(volume.lineage())
                          ? "; what was written since it began is copied back, see 'task list'"
                          : "",
                      "; a transient snapshot holds the older data, also where that is "
                      "overwritten, until it is merged by itself, by 'volume ",
                      metadata::NameOf(volume), " rebase' or by another move");
}

std::string DescribeDiscard(const metadata::State& state, const Volume& volume) {
  const Table& table = *state.FindTable(state.FindLine(volume.lineage())->table());
  return absl::StrCat("the volume is as it was when it left ",
                      metadata::NameOfTable(state.records(), table),
                      metadata::SourceOfMove(state.records(), volume)
                          ? "; its earlier move there goes on, see 'task list'"
                          : "");
}

}  // namespace

void Admin::Call(const VolumeUpdateRequest& request, Done<ChangeAnswer> done) {
  const absl::StatusOr<Volume> volume = state().FindVolume(request.name(), request.snapshot());
  const std::optional<Table> place =
      volume.ok() ? metadata::DestinationOf(state().records(), request, *volume) : std::nullopt;
  if (!place || request.cancel_move() ||
      metadata::IsReturn(state().records(), *volume, place->id())) {
    return Update(request, std::move(done));
  }
  const std::optional<uint64_t> available = health::AvailableForMove(*place, state(), live());
  if (!available) return Update(request, std::move(done));
  std::map<std::string, uint32_t> others = CopiedTo(state(), *place);
  others.erase(volume->global_id());
  if (others.empty() && *available >= volume->size_bytes()) return Update(request, std::move(done));
  SpaceListRequest ask;
  ask.add_names("~" + volume->global_id());
  for (const auto& [id, replication] : others) ask.add_names("~" + id);
  metadata::Caller caller = done.caller();
  auto counted = [this, request, others, copies = std::max(place->replication(), 1u),
                  available = *available,
                  done = std::move(done)](const absl::StatusOr<SpaceListAnswer>& space) mutable {
    if (!space.ok()) return done(space.status());
    uint64_t needed = 0, reserved = 0;
    for (const SpaceListAnswer::One& one : space->all()) {
      if (others.contains(one.global_id())) {
        reserved += BytesToCopy(one) * others.at(one.global_id()) / copies;
      } else {
        needed = std::min(one.size_bytes(), one.space_used_bytes());
      }
    }
    if (needed == 0 || needed + reserved <= available) return Update(request, std::move(done));
    done(metadata::InsufficientResources(absl::StrCat(
        "volume ", request.name(), " holds up to ", FormatSize(needed),
        ", and its destination has ", FormatSize(available), " available",
        reserved == 0 ? "" : ", of which copies in progress need " + FormatSize(reserved),
        "; free space there, or add disks")));
  };
  Call(ask, Done<SpaceListAnswer>(std::move(counted), std::move(caller)));
}

void Admin::Update(const VolumeUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  VolumeUpdateRequest& update = *command.mutable_update_volume()->mutable_update();
  update = request;
  if (const absl::Status s = ResolveDeleteTime(update); !s.ok()) return done(s);
  if (state().cluster_level() >= model::kCancelMoveLevel) {
    command.mutable_update_volume()->set_now_seconds(clock_.WallSeconds());
  }
  NameRequest(request.request_id(), request, done.caller(), command);
  metadata::Caller asker = done.caller();
  auto updated = [this, request, done = std::move(done)](
                     const absl::StatusOr<metadata::CommandResult>& result) mutable {
    if (!result.ok()) return done(result.status());
    metadata::Caller caller = done.caller();
    auto over = [this, request, r = *result, done = std::move(done)](absl::Status waited) mutable {
      if (!waited.ok()) return done(waited);
      ChangeAnswer answer;
      answer.set_generation(r.operation() == 0 ? r.generation() : generation());
      if (!r.changed()) answer.set_info("nothing changed: already in that state");
      const Volume* volume = state().FindVolume(r.id());
      if (volume == nullptr) return done(std::move(answer));
      const std::string why = live().failure(r.operation());
      if (r.operation() != 0 &&
          (!why.empty() || metadata::DestinationOf(state().records(), request, *volume))) {
        return done(metadata::BusyForNow(
            absl::StrCat(metadata::Called(*volume), " could not be moved: ",
                         why.empty() ? "it was aborted" : why, "; I/O continues; try again")));
      }
      const auto fill = state().fills().find(volume->lineage());
      const bool returns = fill != state().fills().end() && fill->second.returns() &&
                           !fill->second.done() && !volume->snapshot() &&
                           (r.operation() != 0 || request.has_template_name());
      if (request.discard_writes()) {
        answer.set_info(DescribeDiscard(state(), *volume));
      } else if (request.cancel_move() || returns) {
        answer.set_info(DescribeReturn(state(), *volume));
      } else if (r.operation() != 0) {
        answer.set_info(
            "its data is being copied in the background; 'task list' shows the progress");
      }
      done(std::move(answer));
    };
    AfterOperation(result->operation(), std::move(caller), std::move(over));
  };
  ProposeOrAwaitMerge(std::move(command), std::move(asker), std::move(updated));
}

}  // namespace storpool::api
