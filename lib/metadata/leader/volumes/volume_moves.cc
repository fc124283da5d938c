#include "lib/metadata/leader/volumes/volume_moves.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/leader/volumes/hold_orders.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {

void VolumeMoves::Decide() {
  std::erase_if(moves_,
                [this](const auto& one) { return !state_.operations().contains(one.first); });
  for (const auto& [id, operation] : state_.operations()) {
    if (operation.has_move()) Step(operation);
  }
}

void VolumeMoves::Tick(Instant now) {
  constexpr Duration kReturnAgain = Duration::Seconds(10);
  std::erase_if(returns_, [this](const auto& one) { return !state_.fills().contains(one.first); });
  if (state_.fills().empty() || state_.cluster().restoring()) return;
  const std::set<uint32_t> disks = DisksShortOfSpace(state_, context_.live);
  for (const auto& [lineage, fill] : state_.fills()) {
    const Volume* volume = state_.FindVolume(fill.volume());
    if (disks.empty() || fill.returns() || volume == nullptr || volume->deleted() ||
        now < returns_[lineage] || state_.HasOperation(lineage)) {
      continue;
    }
    const std::optional<MoveSource> source = SourceOfMove(state_.records(), *volume);
    const uint32_t full = DiskOfTableAmong(state_, state_.FindLine(lineage)->table(), disks);
    if (!source || full == 0 ||
        DiskOfTableAmong(state_, state_.FindLine(source->lineage())->table(), disks) != 0) {
      continue;
    }
    returns_[lineage] = now + kReturnAgain;
    Return(*volume, full);
  }
}

// Not with a client that is silent: it may still be running, and would lose the volume.
void VolumeMoves::Return(const Volume& volume, uint32_t full_disk) {
  auto it = state_.attachments().lower_bound({volume.id(), 0});
  for (; it != state_.attachments().end() && it->first.first == volume.id(); ++it) {
    if (!context_.live.client(it->second.attachment().client()).up) return;
  }
  Command command;
  VolumeUpdateRequest& update = *command.mutable_update_volume()->mutable_update();
  update.set_name("~" + volume.global_id());
  update.set_cancel_move(true);
  const std::string alarm = absl::StrCat(
      "the move of ", Called(volume), " is being cancelled: disk ", full_disk,
      " of its destination is nearly full; free space there, then move the volume again");
  context_.propose(std::move(command), [this, alarm](const absl::StatusOr<CommandResult>& result) {
    if (result.ok()) context_.AddAlarm("metadata", alarm);
  });
}

VolumeMoves::Progress& VolumeMoves::ProgressOf(uint64_t operation) {
  const auto [it, is_new] = moves_.try_emplace(operation);
  if (is_new) it->second.since = context_.Now();
  return it->second;
}

bool VolumeMoves::OnPaused(uint32_t client, const SnapshotHeld& message) {
  const auto operation = state_.operations().find(message.id());
  if (operation == state_.operations().end() || !operation->second.has_move()) return false;
  ProgressOf(message.id()).paused.insert({client, message.generation()});
  context_.changed();
  return true;
}

void VolumeMoves::Step(const OperationRecord& operation) {
  const Progress& progress = ProgressOf(operation.id());
  if (progress.is_proposing) return;
  const VolumeMove& move = operation.move();
  const absl::Status possible =
      CheckMove(state_, context_.live, move.place(), *state_.FindVolume(move.volume()));
  if (!possible.ok()) return Abort(operation.id(), std::string(possible.message()));
  std::string why;
  if (!move.fenced()) {
    why = WhyNotPaused(move, progress);
  } else if (!IsReadyToFinish(state_.records(), move)) {
    why = "some of its disks did not answer in time; see status";
  }
  if (why.empty()) return Advance(operation.id(), /*finish=*/move.fenced());
  // Long enough for a failover.
  if (context_.Now() - progress.since >= context_.options.hold_time * 2) Abort(operation.id(), why);
}

std::string VolumeMoves::WhyNotPaused(const VolumeMove& move, const Progress& progress) const {
  auto it = state_.attachments().lower_bound({move.volume(), 0});
  for (; it != state_.attachments().end() && it->first.first == move.volume(); ++it) {
    const Attachment& a = it->second.attachment();
    if (!a.granted() || progress.paused.contains({a.client(), a.generation()})) continue;
    if (IsClientLost(context_, a.client(), progress.since)) continue;
    if (std::string why = WhyCutOff(context_, a.client()); !why.empty()) return why;
    return absl::StrCat("the requests of client ", a.client(),
                        " did not end in time, because of that client or a node; see status");
  }
  return "";
}

void VolumeMoves::Advance(uint64_t operation, bool finish) {
  Command command;
  command.mutable_advance_move()->set_operation(operation);
  command.mutable_advance_move()->set_finish(finish);
  ProgressOf(operation).is_proposing = true;
  context_.propose(std::move(command), [this, operation](absl::StatusOr<CommandResult> result) {
    const auto known = state_.operations().find(operation);
    if (known == state_.operations().end()) return;
    Progress& progress = ProgressOf(operation);
    progress.is_proposing = false;
    if (result.ok()) {
      progress.since = context_.Now();
      return context_.changed();
    }
    // If it was only overtaken by a failover or a restart, the next tick tries again.
    if (IsReadyToFinish(state_.records(), known->second.move())) {
      Abort(operation, std::string(result.status().message()));
    }
  });
}

void VolumeMoves::Abort(uint64_t operation, const std::string& why) {
  context_.live.AddFailedOperation(operation, why);
  Command command;
  command.mutable_abort_snapshots()->set_operation(operation);
  ProgressOf(operation).is_proposing = true;
  context_.propose(std::move(command), [this, operation](absl::StatusOr<CommandResult>) {
    ProgressOf(operation).is_proposing = false;
  });
}

}  // namespace storpool::metadata
