#include "lib/metadata/state/volumes/moves.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/collecting.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/metadata/state/volumes/new_volume.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

bool NamesPlacement(const VolumeUpdateRequest& update) {
  return update.has_replication() || update.has_place_all() || update.has_place_head() ||
         update.has_place_tail();
}

// What the request says replaces what the policy has.
void Change(const VolumeUpdateRequest& update, Table& policy) {
  const auto group = [&](const std::string& name) {
    return name.empty() ? policy.place_all() : name;
  };
  if (update.has_replication()) policy.set_replication(update.replication());
  if (update.has_place_all()) {
    policy.set_place_all(update.place_all().empty() ? "default" : update.place_all());
  }
  if (update.has_place_head()) policy.set_place_head(group(update.place_head()));
  if (update.has_place_tail()) policy.set_place_tail(group(update.place_tail()));
}

absl::StatusOr<MoveSource> SourceToReturnTo(const Records& r, const VolumeUpdateRequest& update,
                                            const Volume& volume) {
  if (!update.template_name().empty() || NamesPlacement(update)) {
    return InvalidParam("either cancel the move, or name another placement");
  }
  if (const std::optional<MoveSource> source = SourceOfMove(r, volume)) {
    return update.discard_writes() ? LastIntactPlace(r, volume, *source) : *source;
  }
  return InvalidParam(absl::StrCat(Called(volume), " has no unfinished move to cancel; 'volume ",
                                   NameOf(volume), " update template NAME' moves it anew"));
}

// Its id is 0 if no table is known to be the right one.
absl::StatusOr<Table> PlaceWanted(const Records& r, const VolumeUpdateRequest& update,
                                  const Volume& volume) {
  if (update.cancel_move()) {
    const absl::StatusOr<MoveSource> source = SourceToReturnTo(r, update, volume);
    if (!source.ok()) return source.status();
    return *r.tables.Find(r.lines.Find(source->lineage())->table());
  }
  Table wanted = *r.tables.Find(r.lines.Find(volume.lineage())->table());
  const Template* t = r.templates.Find(volume.template_id());
  if (!update.template_name().empty()) {
    t = FindTemplate(r, update.template_name());
    if (t == nullptr) return NoTemplate(update.template_name());
    if (t->id() != volume.template_id()) {
      wanted = PolicyOfTemplate(*t);
      wanted.set_id(t->table());
    }
  }
  const Table before = wanted;
  Change(update, wanted);
  if (SamePolicy(before, wanted)) return wanted;
  const bool as_template = t != nullptr && SamePolicy(PolicyOfTemplate(*t), wanted);
  wanted.set_template_id(as_template ? t->id() : 0);
  wanted.set_id(as_template ? t->table() : FindTableFor(r, wanted));
  return wanted;
}

uint32_t TableOf(const Records& r, const Volume& volume) {
  return r.lines.Find(volume.lineage())->table();
}

absl::StatusOr<NewVolume> PlanNewLineage(const Records& r, const Table& place,
                                         const Volume& volume) {
  if (!AllOpen(r, TableOf(r, volume))) {  // what a former session sent could turn up
    return BusyForNow(absl::StrCat("volume ", NameOf(volume), " has chains that are not open"));
  }
  NewVolume plan{volume, {}, place};
  plan.policy.set_chains(0);
  plan.policy.clear_requested_chains();
  Volume held = volume;
  held.set_layer(NewestLayer(r, volume.lineage()));
  SP_RETURN_IF_ERROR(SetParent(r, plan.line, held));
  return plan;
}

void RememberSource(Records& r, const Volume& volume, const MoveSource& source, bool returns) {
  if (ClusterLevel(r) < model::kCancelMoveLevel) return;
  FillRecord fill = *r.fills.Find(volume.lineage());
  *fill.mutable_source() = source;
  fill.set_returns(returns);
  r.fills.Put(volume.lineage(), fill);
  if (returns) KeepSource(r, volume, source);
}

absl::Status MoveTo(Records& r, const Table& place, int64_t now_seconds, Volume& volume,
                    Outcome& out) {
  absl::StatusOr<NewVolume> plan = PlanNewLineage(r, place, volume);
  if (!plan.ok()) return plan.status();
  SP_RETURN_IF_ERROR(ChooseTable(r, *plan, out));
  const uint64_t before = volume.lineage();
  MoveSource here;
  here.set_lineage(before);
  here.set_template_id(volume.template_id());
  here.set_left_seconds(now_seconds);
  const MoveSource source = SourceOfMove(r, volume).value_or(here);
  const bool returns = IsReturn(r, volume, plan->line.table());
  const uint32_t newest = NewestLayer(r, before);
  LayerRecord layer = *r.layers.Find({before, newest});
  layer.set_sealed(true);
  layer.set_changed(BumpLine(r, before, out));
  r.layers.Put({before, newest}, layer);
  BeginLine(r, std::move(plan->line), volume, out);
  r.volumes.Put(volume.id(), volume);
  r.fills.Erase(before);
  StartFill(r, volume);
  RememberSource(r, volume, source, returns);
  return absl::OkStatus();
}

void TakeTemplate(const Records& r, const VolumeUpdateRequest& update, Volume& volume) {
  const Template* t = FindTemplate(r, update.template_name());
  if (const auto source = SourceToReturnTo(r, update, volume);
      update.cancel_move() && source.ok()) {
    t = r.templates.Find(source->template_id());
    volume.clear_template_id();
    volume.clear_template_name();
  }
  if (t == nullptr) return;
  volume.set_template_id(t->id());
  volume.set_template_name(t->name());
}

// Like a revert to the last intact place. It needs nothing of the destination, which may be lost.
// If that place had not finished its own move, the move goes on.
absl::Status DiscardMove(Records& r, const VolumeUpdateRequest& update, Volume& volume,
                         Outcome& out) {
  if (!update.cancel_move()) return InvalidParam("discardWrites belongs to cancelMove");
  const absl::StatusOr<MoveSource> source = SourceToReturnTo(r, update, volume);
  if (!source.ok()) return source.status();
  SP_RETURN_IF_ERROR(CheckDetached(r, volume));
  SP_RETURN_IF_ERROR(CheckRoomForLayer(r, volume));
  const uint64_t before = volume.lineage();
  const MoveSource first = SourceOfMove(r, volume).value_or(*source);
  Line line = *r.lines.Find(before);
  SkipTo(r, source->lineage(), line);
  line.clear_since();
  line.set_table(r.lines.Find(source->lineage())->table());
  const bool returns = IsReturn(r, volume, line.table());
  TakeTemplate(r, update, volume);
  if (source->lineage() == first.lineage()) KeepSource(r, volume, first);
  BeginLine(r, std::move(line), volume, out);
  r.volumes.Put(volume.id(), volume);
  r.fills.Erase(before);
  if (source->lineage() == first.lineage()) {
    FillIfFarFromBase(r, volume);
  } else {
    StartFill(r, volume);
    RememberSource(r, volume, first, returns);
  }
  Collect(r, before, NewestLayer(r, before), Why::kOther, out);
  return absl::OkStatus();
}

// What would make it fail at its end is refused now, before any I/O is paused.
absl::Status BeginMove(Records& r, const UpdateVolume& c, const Table& place, const Volume& volume,
                       Outcome& out) {
  SP_RETURN_IF_ERROR(PlanNewLineage(r, place, volume).status());
  if (place.id() == 0) SP_RETURN_IF_ERROR(CheckPolicy(r, place));
  ClusterRecord cluster = r.cluster;
  cluster.set_last_operation(cluster.last_operation() + 1);
  PutCluster(r, cluster);
  OperationRecord operation;
  operation.set_id(cluster.last_operation());
  VolumeMove& move = *operation.mutable_move();
  move.set_volume(volume.id());
  move.set_lineage(volume.lineage());
  *move.mutable_place() = c.update();
  move.set_began_seconds(c.now_seconds());
  r.operations.Put(operation.id(), operation);
  out.result.set_operation(operation.id());
  TouchVolume(r, volume.id(), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

std::vector<const AttachmentRecord*> AttachmentsOfVolume(const Records& r, uint64_t volume) {
  std::vector<const AttachmentRecord*> all;
  auto it = r.attachments.all().lower_bound({volume, 0});
  for (; it != r.attachments.all().end() && it->first.first == volume; ++it) {
    all.push_back(&it->second);
  }
  return all;
}

void FenceMove(Records& r, OperationRecord operation, Outcome& out) {
  const uint64_t volume = operation.move().volume();
  operation.mutable_move()->set_fenced(true);
  r.operations.Put(operation.id(), operation);
  for (const AttachmentRecord* record : AttachmentsOfVolume(r, volume)) {
    if (!record->attachment().granted()) continue;
    StartFence(r, volume, record->attachment().client(), FenceRecord::GRANT, out);
  }
}

absl::Status FinishMove(Records& r, const OperationRecord& operation, Outcome& out) {
  const VolumeMove& move = operation.move();
  if (!IsReadyToFinish(r, move)) return BusyForNow("a session or chain has changed meanwhile");
  Volume volume = *r.volumes.Find(move.volume());
  const absl::StatusOr<Table> place = PlaceWanted(r, move.place(), volume);
  if (!place.ok()) return place.status();
  if (place->id() != TableOf(r, volume)) {
    SP_RETURN_IF_ERROR(MoveTo(r, *place, move.began_seconds(), volume, out));
  }
  TakeTemplate(r, move.place(), volume);
  r.volumes.Put(volume.id(), volume);
  r.operations.Erase(operation.id());
  out.events.operations_over.push_back(operation.id());
  GrantHeldBack(r, volume.id(), out);
  TouchVolume(r, volume.id(), out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace

std::optional<Table> DestinationOf(const Records& r, const VolumeUpdateRequest& update,
                                   const Volume& volume) {
  if (volume.snapshot()) return std::nullopt;
  absl::StatusOr<Table> place = PlaceWanted(r, update, volume);
  if (!place.ok() || place->id() == TableOf(r, volume)) return std::nullopt;
  return *std::move(place);
}

uint32_t MinCopiesAt(const Records& r, const VolumeUpdateRequest& update, Volume volume,
                     const Table& place) {
  TakeTemplate(r, update, volume);
  const Template* t = r.templates.Find(volume.template_id());
  return std::clamp(t == nullptr ? 1 : t->min_copies(), 1u, std::max(place.replication(), 1u));
}

// A snapshot lies where its volume did; only what is cloned from it follows another template.
absl::Status ChangePlace(Records& r, const UpdateVolume& c, Volume& volume, Outcome& out) {
  const VolumeUpdateRequest& update = c.update();
  if (update.discard_writes()) return DiscardMove(r, update, volume, out);
  if (update.template_name().empty() && !NamesPlacement(update) && !update.cancel_move()) {
    return absl::OkStatus();
  }
  const absl::StatusOr<Table> place = PlaceWanted(r, update, volume);
  if (!place.ok()) return place.status();
  const bool moves = place->id() != TableOf(r, volume);
  if (volume.snapshot() && NamesPlacement(update) && moves) {
    return InvalidParam(absl::StrCat("snapshot ", NameOf(volume),
                                     " cannot be moved; clone it with another placement"));
  }
  if (moves && !volume.snapshot()) {
    const absl::Status detached = CheckDetached(r, volume);
    if (ClusterLevel(r) < model::kLiveMovesLevel) SP_RETURN_IF_ERROR(detached);
    SP_RETURN_IF_ERROR(CheckRoomForLayer(r, volume));
    if (!detached.ok()) return BeginMove(r, c, *place, volume, out);
    SP_RETURN_IF_ERROR(MoveTo(r, *place, c.now_seconds(), volume, out));
  }
  TakeTemplate(r, update, volume);
  return absl::OkStatus();
}

const OperationRecord* MoveOf(const Records& r, const Volume& volume) {
  const auto it = r.operations_of.find(volume.lineage());
  const OperationRecord* operation =
      it == r.operations_of.end() ? nullptr : r.operations.Find(it->second);
  return operation != nullptr && operation->move().volume() == volume.id() ? operation : nullptr;
}

absl::Status BusyWithOperation(const Records& r, const Volume& volume) {
  return BusyForNow(
      MoveOf(r, volume) != nullptr
          ? absl::StrCat(Called(volume), " is changing its placement; try again")
          : absl::StrCat("a snapshot of volume ", NameOf(volume), " is being created; try again"));
}

// A fence may be done although some chain has only been named with it (S2).
bool IsReadyToFinish(const Records& r, const VolumeMove& move) {
  return move.fenced() && AllOpen(r, r.lines.Find(move.lineage())->table()) &&
         std::ranges::all_of(AttachmentsOfVolume(r, move.volume()), [](const AttachmentRecord* a) {
           return a->held_back() || a->waits();
         });
}

std::optional<Table> PlaceOf(const Records& r, const UpdateVolume& c) {
  if (!NamesPlacement(c.update())) return std::nullopt;  // a template has its table
  const absl::StatusOr<Volume> volume = FindVolume(r, c.update().name(), c.update().snapshot());
  return volume.ok() ? DestinationOf(r, c.update(), *volume) : std::nullopt;
}

std::optional<Table> PlaceOf(const Records& r, const AdvanceMove& c) {
  const OperationRecord* operation = r.operations.Find(c.operation());
  if (operation == nullptr || !operation->has_move() || !c.finish()) return std::nullopt;
  return DestinationOf(r, operation->move().place(), *r.volumes.Find(operation->move().volume()));
}

absl::Status Apply(Records& r, const AdvanceMove& c, Outcome& out) {
  const OperationRecord* known = r.operations.Find(c.operation());
  if (known == nullptr || !known->has_move()) return absl::OkStatus();
  if (c.finish()) return FinishMove(r, OperationRecord(*known), out);
  FenceMove(r, *known, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
