#include "lib/metadata/state/preview.h"

#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "lib/base/check.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/chains/table_size.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/tentative.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/moves.h"

namespace storpool::metadata {
namespace {

// A move takes three: it is fenced, the fences end, and it switches.
constexpr int kFinishingRoundsMax = 8;

absl::Status ApplyNext(Records& r, const Command& command) {
  ++r.log_index;
  r.table_chains = command.table_chains();
  r.project = command.project();
  Outcome out;
  SP_RETURN_IF_ERROR(Apply(r, command, out));
  NameFenced(r, out);
  return absl::OkStatus();
}

Command NextStepOf(const Records& r, const OperationRecord& operation) {
  Command step;
  if (operation.has_move()) {
    step.mutable_advance_move()->set_operation(operation.id());
    step.mutable_advance_move()->set_finish(operation.move().fenced());
    return step;
  }
  step.mutable_seal_snapshots()->set_operation(operation.id());
  for (const auto& one : operation.snapshots()) {
    for (const AttachmentRecord* writer : WritersBelow(r, one.volume(), one.next_layer())) {
      SessionMoved& held = *step.mutable_seal_snapshots()->add_held();
      held.set_volume(one.volume());
      held.set_client(writer->attachment().client());
      held.set_generation(writer->attachment().generation());
    }
  }
  return step;
}

// Empty if nothing is left to do for this record.
Command NextStepOf(const Records& r, const FormerState& change) {
  Command step;
  if (change.collection == &r.operations) {
    const OperationRecord* operation = r.operations.Find(r.operations.KeyOf(change.key));
    if (operation != nullptr) step = NextStepOf(r, *operation);
  } else if (change.collection == &r.fences) {
    const uint64_t fence = r.fences.KeyOf(change.key);
    if (r.fences.contains(fence)) step.mutable_fence_done()->set_fence(fence);
  } else if (change.collection == &r.attachments) {
    const AttachmentRecord* record = r.attachments.Find(r.attachments.KeyOf(change.key));
    if (record == nullptr) return step;
    const Attachment& a = record->attachment();
    if (const FenceRecord* fence = FenceOf(r, a)) {
      step.mutable_fence_done()->set_fence(fence->id());
    } else if (a.detaching()) {
      step.mutable_attachment_changed()->set_volume(a.volume());
      step.mutable_attachment_changed()->set_client(a.client());
      step.mutable_attachment_changed()->set_generation(a.generation());
    }
  }
  return step;
}

absl::Status FinishTouched(Records& r, const Tentative& tentative) {
  absl::Status obstacle;
  for (int round = 0; round < kFinishingRoundsMax; ++round) {
    std::map<std::string, Command> steps;  // by the key of their record
    for (const FormerState& change : tentative.changes()) {
      Command step = NextStepOf(r, change);
      if (step.what_case() != Command::WHAT_NOT_SET) steps[change.key] = std::move(step);
    }
    if (steps.empty()) return absl::OkStatus();
    obstacle = absl::OkStatus();
    for (auto& [key, step] : steps) {
      step.set_table_chains(TableChainsFor(r, step));
      obstacle.Update(ApplyNext(r, step));
    }
  }
  if (!obstacle.ok()) return obstacle;
  return BusyForNow("its outcome depends on chains or clients that are not ready; see 'explain'");
}

}  // namespace

absl::Status Preview(Records& r, std::span<const Command> earlier, const Command& command,
                     const PreviewReaders& readers) {
  const std::tuple applied(r.log_index, r.table_chains, r.project);
  Tentative all(r);
  for (const Command& one : earlier) ApplyNext(r, one).IgnoreError();
  Tentative own(r);
  absl::Status status = ApplyNext(r, command);
  if (status.ok()) status = FinishTouched(r, own);
  if (status.ok()) readers.after(own.changes());
  own.Undo();
  if (status.ok()) readers.before(own.changes());
  all.Undo();
  std::tie(r.log_index, r.table_chains, r.project) = applied;
  return status;
}

}  // namespace storpool::metadata
