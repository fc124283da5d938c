// The commands of metadata's log, each a function that changes the records; by object, in
// apply_*.cc.
//
// Invariants: each validates everything before it changes anything, so one that fails changes
// nothing. What the command of a release does to the records never changes: logs are replayed.
#pragma once

#include <optional>

#include "absl/status/status.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Whichever it is.
absl::Status Apply(Records& r, const Command& command, Outcome& out);

// Of the commands that may make a table: the policy of the one that it needs, with its id if that
// is known. None: it needs none, or will fail. Each stands beside its Apply.
std::optional<Table> PlaceOf(const Records& r, const CreateTemplate& c);
std::optional<Table> PlaceOf(const Records& r, const UpdateTemplate& c);
std::optional<Table> PlaceOf(const Records& r, const CreateVolume& c);
std::optional<Table> PlaceOf(const Records& r, const UpdateVolume& c);
std::optional<Table> PlaceOf(const Records& r, const SealSnapshots& c);
std::optional<Table> PlaceOf(const Records& r, const AdvanceMove& c);

// apply_cluster.cc
absl::Status Apply(Records& r, const InitCluster& c, Outcome& out);
absl::Status Apply(Records& r, const NodeJoined& c, Outcome& out);
absl::Status Apply(Records& r, const ClientJoined& c, Outcome& out);
absl::Status Apply(Records& r, const EndLease& c, Outcome& out);
absl::Status Apply(Records& r, const SetDuplicates& c, Outcome& out);
absl::Status Apply(Records& r, const ForgetService& c, Outcome& out);
absl::Status Apply(Records& r, const RaiseClusterLevel& c, Outcome& out);

// apply_hosts.cc
absl::Status Apply(Records& r, const ChangeHost& c, Outcome& out);
absl::Status Apply(Records& r, const StopDaemons& c, Outcome& out);

// apply_projects.cc, restricted_hosts.cc
absl::Status Apply(Records& r, const ChangeProject& c, Outcome& out);
absl::Status Apply(Records& r, const ChangeRestriction& c, Outcome& out);

// apply_access.cc
absl::Status Apply(Records& r, const AccessLockRequest& c, Outcome& out);
absl::Status Apply(Records& r, const TokenRecord& c, Outcome& out);
absl::Status Apply(Records& r, const TokenDeleteRequest& c, Outcome& out);
absl::Status Apply(Records& r, const ChangeSecurity& c, Outcome& out);

// apply_disks.cc
absl::Status Apply(Records& r, const EjectDisk& c, Outcome& out);
absl::Status Apply(Records& r, const UpdateDisk& c, Outcome& out);
absl::Status Apply(Records& r, const ForgetDisk& c, Outcome& out);
absl::Status Apply(Records& r, const SetRelocator& c, Outcome& out);

// apply_maintenance.cc
absl::Status Apply(Records& r, const ClusterSettings& c, Outcome& out);
absl::Status Apply(Records& r, const RiskAcceptRequest& c, Outcome& out);
absl::Status Apply(Records& r, const SetMaintenance& c, Outcome& out);
absl::Status Apply(Records& r, const MaintenanceCompleteRequest& c, Outcome& out);

// enrollment.cc, automatic_policy.cc
absl::Status Apply(Records& r, const HostEnrollRequest& c, Outcome& out);
absl::Status Apply(Records& r, const AdvancePolicy& c, Outcome& out);

// apply_recovery.cc
absl::Status Apply(Records& r, const RecoverChains& c, Outcome& out);
absl::Status Apply(Records& r, const KeepAside& c, Outcome& out);
absl::Status Apply(Records& r, const RecoverDiscardRequest& c, Outcome& out);

// apply_groups.cc
absl::Status Apply(Records& r, const UpdateGroup& c, Outcome& out);
absl::Status Apply(Records& r, const DeleteGroup& c, Outcome& out);

// apply_templates.cc
absl::Status Apply(Records& r, const CreateTemplate& c, Outcome& out);
absl::Status Apply(Records& r, const UpdateTemplate& c, Outcome& out);
absl::Status Apply(Records& r, const DeleteTemplate& c, Outcome& out);

// apply_chains.cc
absl::Status Apply(Records& r, const ChangeMembers& c, Outcome& out);
absl::Status Apply(Records& r, const OpenChains& c, Outcome& out);
absl::Status Apply(Records& r, const DropsDone& c, Outcome& out);

// apply_volumes.cc, apply_volume_update.cc
absl::Status Apply(Records& r, const CreateVolume& c, Outcome& out);
absl::Status Apply(Records& r, const DeleteVolume& c, Outcome& out);
absl::Status Apply(Records& r, const DeleteExpired& c, Outcome& out);
absl::Status Apply(Records& r, const UpdateVolume& c, Outcome& out);

// trash.cc
absl::Status Apply(Records& r, const UndeleteVolume& c, Outcome& out);
absl::Status Apply(Records& r, const TrashPurgeRequest& c, Outcome& out);
absl::Status Apply(Records& r, const TrashConfirmRequest& c, Outcome& out);
absl::Status Apply(Records& r, const ExpireTrash& c, Outcome& out);

// apply_attachments.cc
absl::Status Apply(Records& r, const Attach& c, Outcome& out);
absl::Status Apply(Records& r, const Detach& c, Outcome& out);
absl::Status Apply(Records& r, const Reassign& c, Outcome& out);
absl::Status Apply(Records& r, const AttachmentChanged& c, Outcome& out);
absl::Status Apply(Records& r, const RenewSession& c, Outcome& out);
absl::Status Apply(Records& r, const AdmitWriter& c, Outcome& out);
absl::Status Apply(Records& r, const FenceDone& c, Outcome& out);

// apply_snapshots.cc
absl::Status Apply(Records& r, const CreateSnapshots& c, Outcome& out);
absl::Status Apply(Records& r, const SealSnapshots& c, Outcome& out);
absl::Status Apply(Records& r, const AbortSnapshots& c, Outcome& out);
absl::Status Apply(Records& r, const AdvanceMove& c, Outcome& out);
absl::Status Apply(Records& r, const SessionMoved& c, Outcome& out);
absl::Status Apply(Records& r, const FreezeVolume& c, Outcome& out);
absl::Status Apply(Records& r, const RetireLayers& c, Outcome& out);

// apply_clones.cc
absl::Status Apply(Records& r, const RevertVolume& c, Outcome& out);
absl::Status Apply(Records& r, const RebaseVolume& c, Outcome& out);
absl::Status Apply(Records& r, const FillChanged& c, Outcome& out);
absl::Status Apply(Records& r, const BeginMerge& c, Outcome& out);

// apply_iscsi.cc
absl::Status Apply(Records& r, const IscsiChangeRequest& c, Outcome& out);
absl::Status Apply(Records& r, const MoveAddresses& c, Outcome& out);
absl::Status Apply(Records& r, const KeepReservations& c, Outcome& out);

// apply_buckets.cc, apply_restored.cc
absl::Status Apply(Records& r, const KeyValueChangeRequest& c, Outcome& out);
absl::Status Apply(Records& r, const LinesFound& c, Outcome& out);
absl::Status Apply(Records& r, const RecordsFound& c, Outcome& out);

// apply_take_copy.cc, apply_rollback.cc, forgotten.cc
absl::Status Apply(Records& r, const TakeCopy& c, Outcome& out);
absl::Status Apply(Records& r, const BeginRestore& c, Outcome& out);
absl::Status Apply(Records& r, const RollbackConfirmRequest& c, Outcome& out);
absl::Status Apply(Records& r, const ForgottenAdoptRequest& c, Outcome& out);

// histories.cc
absl::Status Apply(Records& r, const UpdateHistory& c, Outcome& out);

}  // namespace storpool::metadata
