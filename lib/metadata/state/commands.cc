#include "lib/metadata/state/commands.h"

#include "lib/base/check.h"
#include "lib/metadata/state/access/metadata_budget.h"
#include "lib/metadata/state/access/project_rules.h"
#include "lib/metadata/state/access/project_scope.h"
#include "lib/metadata/state/core/requests.h"
#include "lib/metadata/state/restore/restoring.h"

namespace storpool::metadata {
namespace {

absl::Status ApplyToRestore(Records& r, const Command& command, Outcome& out) {
  switch (command.what_case()) {
    case Command::kRecordsFound:
      return Apply(r, command.records_found(), out);
    case Command::kTakeCopy:
      return Apply(r, command.take_copy(), out);
    case Command::kAdoptForgotten:
      return Apply(r, command.adopt_forgotten(), out);
    default:
      return absl::UnimplementedError("nothing applies this command");
  }
}

absl::Status ApplyToVolumes(Records& r, const Command& command, Outcome& out) {
  switch (command.what_case()) {
    case Command::kCreateVolume:
      return Apply(r, command.create_volume(), out);
    case Command::kUpdateVolume:
      return Apply(r, command.update_volume(), out);
    case Command::kDeleteVolume:
      return Apply(r, command.delete_volume(), out);
    case Command::kUndeleteVolume:
      return Apply(r, command.undelete_volume(), out);
    case Command::kPurgeTrash:
      return Apply(r, command.purge_trash(), out);
    case Command::kConfirmTrash:
      return Apply(r, command.confirm_trash(), out);
    case Command::kExpireTrash:
      return Apply(r, command.expire_trash(), out);
    case Command::kAttach:
      return Apply(r, command.attach(), out);
    case Command::kDetach:
      return Apply(r, command.detach(), out);
    case Command::kEndLease:
      return Apply(r, command.end_lease(), out);
    case Command::kAttachmentChanged:
      return Apply(r, command.attachment_changed(), out);
    case Command::kReassign:
      return Apply(r, command.reassign(), out);
    case Command::kCreateSnapshots:
      return Apply(r, command.create_snapshots(), out);
    case Command::kSealSnapshots:
      return Apply(r, command.seal_snapshots(), out);
    case Command::kAbortSnapshots:
      return Apply(r, command.abort_snapshots(), out);
    case Command::kAdvanceMove:
      return Apply(r, command.advance_move(), out);
    case Command::kSessionMoved:
      return Apply(r, command.session_moved(), out);
    case Command::kRenewSession:
      return Apply(r, command.renew_session(), out);
    case Command::kFreezeVolume:
      return Apply(r, command.freeze_volume(), out);
    case Command::kDeleteExpired:
      return Apply(r, command.delete_expired(), out);
    case Command::kRevertVolume:
      return Apply(r, command.revert_volume(), out);
    case Command::kRebaseVolume:
      return Apply(r, command.rebase_volume(), out);
    case Command::kBeginMerge:
      return Apply(r, command.begin_merge(), out);
    case Command::kFillChanged:
      return Apply(r, command.fill_changed(), out);
    case Command::kRetireLayers:
      return Apply(r, command.retire_layers(), out);
    case Command::kChangeIscsi:
      return Apply(r, command.change_iscsi(), out);
    case Command::kMoveAddresses:
      return Apply(r, command.move_addresses(), out);
    case Command::kKeepReservations:
      return Apply(r, command.keep_reservations(), out);
    case Command::kEnrollHost:
      return Apply(r, command.enroll_host(), out);
    case Command::kAdvancePolicy:
      return Apply(r, command.advance_policy(), out);
    case Command::kKeyValue:
      return Apply(r, command.key_value(), out);
    default:
      return ApplyToRestore(r, command, out);
  }
}

absl::Status ApplyToHosts(Records& r, const Command& command, Outcome& out) {
  switch (command.what_case()) {
    case Command::kChangeHost:
      return Apply(r, command.change_host(), out);
    case Command::kChangeProject:
      return Apply(r, command.change_project(), out);
    case Command::kChangeRestriction:
      return Apply(r, command.change_restriction(), out);
    case Command::kAdmitWriter:
      return Apply(r, command.admit_writer(), out);
    case Command::kStopDaemons:
      return Apply(r, command.stop_daemons(), out);
    case Command::kAcceptRisk:
      return Apply(r, command.accept_risk(), out);
    case Command::kSetMaintenance:
      return Apply(r, command.set_maintenance(), out);
    case Command::kCompleteMaintenance:
      return Apply(r, command.complete_maintenance(), out);
    default:
      return ApplyToVolumes(r, command, out);
  }
}

absl::Status ApplyOne(Records& r, const Command& command, Outcome& out) {
  if (!command.project().empty()) SP_RETURN_IF_ERROR(CheckScope(r, command.project(), command));
  SP_RETURN_IF_ERROR(CheckMetadataBudgets(r, command));
  switch (command.what_case()) {
    case Command::kInit:
      return Apply(r, command.init(), out);
    case Command::kNodeJoined:
      return Apply(r, command.node_joined(), out);
    case Command::kClientJoined:
      return Apply(r, command.client_joined(), out);
    case Command::kChangeMembers:
      return Apply(r, command.change_members(), out);
    case Command::kOpenChains:
      return Apply(r, command.open_chains(), out);
    case Command::kRecoverChains:
      return Apply(r, command.recover_chains(), out);
    case Command::kKeepAside:
      return Apply(r, command.keep_aside(), out);
    case Command::kDiscardKept:
      return Apply(r, command.discard_kept(), out);
    case Command::kForgetDisk:
      return Apply(r, command.forget_disk(), out);
    case Command::kUpdateGroup:
      return Apply(r, command.update_group(), out);
    case Command::kDeleteGroup:
      return Apply(r, command.delete_group(), out);
    case Command::kCreateTemplate:
      return Apply(r, command.create_template(), out);
    case Command::kUpdateTemplate:
      return Apply(r, command.update_template(), out);
    case Command::kDeleteTemplate:
      return Apply(r, command.delete_template(), out);
    case Command::kFenceDone:
      return Apply(r, command.fence_done(), out);
    case Command::kDropsDone:
      return Apply(r, command.drops_done(), out);
    case Command::kLinesFound:
      return Apply(r, command.lines_found(), out);
    case Command::kSetDuplicates:
      return Apply(r, command.set_duplicates(), out);
    case Command::kBeginRestore:
      return Apply(r, command.begin_restore(), out);
    case Command::kUpdateHistory:
      return Apply(r, command.update_history(), out);
    case Command::kConfirmRollback:
      return Apply(r, command.confirm_rollback(), out);
    case Command::kForgetService:
      return Apply(r, command.forget_service(), out);
    case Command::kEjectDisk:
      return Apply(r, command.eject_disk(), out);
    case Command::kUpdateDisk:
      return Apply(r, command.update_disk(), out);
    case Command::kSetRelocator:
      return Apply(r, command.set_relocator(), out);
    case Command::kRaiseClusterLevel:
      return Apply(r, command.raise_cluster_level(), out);
    case Command::kLock:
      return Apply(r, command.lock(), out);
    case Command::kCreateToken:
      return Apply(r, command.create_token(), out);
    case Command::kDeleteToken:
      return Apply(r, command.delete_token(), out);
    case Command::kChangeSecurity:
      return Apply(r, command.change_security(), out);
    case Command::kUpdateSettings:
      return Apply(r, command.update_settings(), out);
    default:
      return ApplyToHosts(r, command, out);
  }
}

}  // namespace

absl::Status Apply(Records& r, const Command& command, Outcome& out) {
  if (r.cluster.uuid().empty() && command.what_case() != Command::kInit) {
    return absl::FailedPreconditionError(
        "there is no cluster yet; create one with 'storpoolctl metadata init'");
  }
  SP_RETURN_IF_ERROR(CheckRestored(r, command));
  if (command.has_request()) {
    const absl::StatusOr<const RequestRecord*> done = FindDone(r, command.request());
    if (!done.ok()) return done.status();
    if (*done != nullptr) {
      out.result = (*done)->result();
      return absl::OkStatus();
    }
  }
  SP_RETURN_IF_ERROR(ApplyWithinRules(r, command, out, [&] { return ApplyOne(r, command, out); }));
  if (command.has_request()) {
    KeepDone(r, command.request(), out.result);
    TrimRequestsOfProjects(r);
  }
  if (command.by_operator() && r.cluster.restoring()) r.to_repeat.Put(r.to_repeat.size(), command);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
