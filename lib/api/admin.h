// The administration of a cluster: one implementation of each command, over metadata (design 9.7).
// gRPC, the JSON API and storpoolctl only render what is asked and answered here.
//
// Every command is one call: it answers from the state, or proposes one command to metadata's log
// and answers when that was applied; so a change is done whole or not at all. Errors carry
// StorPool's names (lib/metadata/state/errors.h) and a sentence that names the thing and the way
// out. What a command waits for is given up when its caller goes (done.h). Reactor thread of the
// metadata only; `done` may be called from within the call.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/api/commands.h"
#include "lib/api/done.h"
#include "lib/api/repeats.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/clock.h"
#include "lib/env/entropy.h"
#include "lib/metadata/state/core/change_history.h"
#include "lib/metadata/state/errors.h"
#include "storpool/v1/admin.pb.h"

// What metadata knows is for the files behind this one: who only calls compiles none of it.
namespace storpool {
class Volume;
}  // namespace storpool
namespace storpool::metadata {
class AttachmentRecord;
class Command;
class CommandResult;
class Leader;
class LiveView;
class State;
}  // namespace storpool::metadata

namespace storpool::health {
class Findings;
struct HostsView;
}  // namespace storpool::health

namespace storpool::api {

class JoinSupport;
class MetadataGroup;
struct VolumePage;

class Admin final : public Commands {
 public:
  // What this daemon is.
  struct Self {
    std::string address;
    std::string version;
    // Those that share its log, which outlive the Admin; nullptr: it has its log for itself.
    MetadataGroup* group = nullptr;
    env::Entropy* entropy = nullptr;  // for tokens; outlives the Admin
    // What its operator should know of the certificate of its doors, if it has any.
    std::function<std::vector<std::string>()> listener_warnings = nullptr;
    // Fills in the size and free space of the file system that holds its directory.
    std::function<void(MetadataStatusAnswer::Daemon&)> measure_space = nullptr;
    std::string host = "";
    uint64_t process = 0;                 // as in MetadataStatusAnswer.Daemon
    JoinSupport* join_support = nullptr;  // outlives the Admin; nullptr: no host can join
    std::function<ClusterKeys()> keys = nullptr;
    // When the token in its directory was created; none if there is no such token.
    std::function<std::optional<int64_t>()> initial_token_seconds = nullptr;
    // Its directory, if that was restored from several daemons and is not shared again yet.
    std::function<std::optional<std::string>()> folder_to_share = nullptr;
    Runner runner = {};
  };

  // `leader` and `clock` outlive the Admin.
  Admin(metadata::Leader& leader, const env::Clock& clock, Self self);
  // Known only once the daemon listens.
  void set_address(std::string address) { self_.address = std::move(address); }

  // Now and then, so that findings are known from their begin, not from when somebody asks.
  void NoteOnsets();
  // Once a second: takes the next step for each host that is being removed.
  void ContinueRemovals();
  MetadataStatusAnswer StatusOfMetadata() const;

  void Call(const StatusRequest& request, Done<StatusAnswer> done);
  void Call(const AlarmClearRequest& request, Done<ChangeAnswer> done);
  void Call(const AlarmAcknowledgeRequest& request, Done<ChangeAnswer> done);
  void Call(const ServiceListRequest& request, Done<ServiceListAnswer> done);
  void Call(const ServiceForgetRequest& request, Done<ChangeAnswer> done);
  // At once if there is a change already.
  void Call(const ChangesRequest& request, Done<ChangesAnswer> done);

  void Call(const DryRunRequest& request, Done<DryRunAnswer> done);
  void Call(const BoundChangeRequest& request, Done<BoundChangeAnswer> done);

  void Call(const TrafficListRequest& request, Done<TrafficListAnswer> done);
  void Call(const GovernorStatusRequest& request, Done<GovernorStatusAnswer> done);
  void Call(const SettingsListRequest& request, Done<SettingsListAnswer> done);
  void Call(const SettingsUpdateRequest& request, Done<ChangeAnswer> done);
  void Call(const WhatIfRequest& request, Done<WhatIfAnswer> done);
  void Call(const RiskAcceptRequest& request, Done<ChangeAnswer> done);
  void Call(const MaintenanceStatusRequest& request, Done<MaintenanceStatusAnswer> done);
  void Call(const MaintenanceListRequest& request, Done<MaintenanceListAnswer> done);
  void Call(const MaintenanceSetRequest& request, Done<ChangeAnswer> done);
  void Call(const MaintenanceCompleteRequest& request, Done<ChangeAnswer> done);
  void Call(const RecoverStatusRequest& request, Done<RecoverAnswer> done);
  void Call(const RecoverRequest& request, Done<RecoverAnswer> done);
  void Call(const RecoverDiscardRequest& request, Done<ChangeAnswer> done);

  void Call(const HostListRequest& request, Done<HostListAnswer> done);
  void Call(const HostUpdateRequest& request, Done<ChangeAnswer> done);
  void Call(const HostRemoveRequest& request, Done<ChangeAnswer> done);
  void Call(const HostForgetRequest& request, Done<ChangeAnswer> done);
  void Call(const HostRevokeRequest& request, Done<HostRevokeAnswer> done);
  void Call(const ClusterShutdownRequest& request, Done<ClusterShutdownAnswer> done);

  void Call(const DiskListRequest& request, Done<DiskListAnswer> done);
  void Call(const DiskForgetRequest& request, Done<ChangeAnswer> done);
  void Call(const DiskEjectRequest& request, Done<ChangeAnswer> done);
  void Call(const DiskScrubRequest& request, Done<ChangeAnswer> done);
  void Call(const DiskAddRequest& request, Done<DiskAddAnswer> done);
  void Call(const DiskRemoveRequest& request, Done<ChangeAnswer> done);
  void Call(const DiskLocateRequest& request, Done<ChangeAnswer> done);
  void Call(const DiskUpdateRequest& request, Done<ChangeAnswer> done);

  void Call(const PlacementGroupListRequest& request, Done<PlacementGroupListAnswer> done);
  void Call(const PlacementGroupUpdateRequest& request, Done<ChangeAnswer> done);
  void Call(const PlacementGroupDeleteRequest& request, Done<ChangeAnswer> done);

  void Call(const TemplateListRequest& request, Done<TemplateListAnswer> done);
  void Call(const TemplateCreateRequest& request, Done<ChangeAnswer> done);
  void Call(const TemplateUpdateRequest& request, Done<ChangeAnswer> done);
  void Call(const TemplateDeleteRequest& request, Done<ChangeAnswer> done);

  void Call(const RelocatorStatusRequest& request, Done<RelocatorStatusAnswer> done);
  void Call(const RelocatorSetRequest& request, Done<ChangeAnswer> done);
  void Call(const RelocatorDisksRequest& request, Done<RelocatorDisksAnswer> done);
  void Call(const TaskListRequest& request, Done<TaskListAnswer> done);

  void Call(const ProjectListRequest& request, Done<ProjectListAnswer> done);
  void Call(const ProjectCreateRequest& request, Done<ChangeAnswer> done);
  void Call(const ProjectUpdateRequest& request, Done<ChangeAnswer> done);
  void Call(const ProjectDeleteRequest& request, Done<ChangeAnswer> done);
  void Call(const ProjectAssignRequest& request, Done<ChangeAnswer> done);

  void Call(const VolumeListRequest& request, Done<VolumeListAnswer> done);
  void Call(const SnapshotListRequest& request, Done<VolumeListAnswer> done);
  void Call(const VolumeCreateRequest& request, Done<VolumeCreateAnswer> done);
  void Call(const VolumeInfoRequest& request, Done<VolumeInfoAnswer> done);
  void Call(const VolumeDescribeRequest& request, Done<VolumeDescribeAnswer> done);
  void Call(const VolumeUpdateRequest& request, Done<ChangeAnswer> done);
  void Call(const VolumeDeleteRequest& request, Done<ChangeAnswer> done);
  void Call(const VolumeStatusRequest& request, Done<VolumeStatusAnswer> done);
  void Call(const VolumeFreezeRequest& request, Done<ChangeAnswer> done);
  void Call(const VolumeRevertRequest& request, Done<ChangeAnswer> done);
  void Call(const VolumeRebaseRequest& request, Done<ChangeAnswer> done);
  // Answers when the snapshots are there; `busy` when their writers could not be held in time.
  void Call(const SnapshotCreateRequest& request, Done<SnapshotCreateAnswer> done);
  // Asks the nodes; `busy` when one does not answer.
  void Call(const SpaceListRequest& request, Done<SpaceListAnswer> done);
  void Call(const SnapshotChangesRequest& request, Done<SnapshotChangesAnswer> done);

  void Call(const VolumeUndeleteRequest& request, Done<ChangeAnswer> done);
  void Call(const TrashListRequest& request, Done<TrashListAnswer> done);
  void Call(const TrashPurgeRequest& request, Done<ChangeAnswer> done);
  void Call(const TrashConfirmRequest& request, Done<ChangeAnswer> done);

  // Answers when the client has the volume (its device is named), unless no_wait; `busy` when that
  // takes longer than was asked for.
  void Call(const AttachRequest& request, Done<AttachAnswer> done);
  // Answers when it is gone: when every chain refuses the former session (5.9). `busy`: the client
  // refuses a plain detach; or it goes on, and asked again says how far it is.
  void Call(const DetachRequest& request, Done<ChangeAnswer> done);
  void Call(const AttachReconnectRequest& request, Done<ChangeAnswer> done);
  void Call(const AttachListRequest& request, Done<AttachListAnswer> done);
  void Call(const ReassignRequest& request, Done<ChangeAnswer> done);
  void Call(const ClientStatusRequest& request, Done<ClientStatusAnswer> done);

  void Call(const KeyValueBucketsRequest& request, Done<KeyValueBucketsAnswer> done);
  void Call(const KeyValueReadRequest& request, Done<KeyValueReadAnswer> done);
  void Call(const KeyValueChangeRequest& request, Done<KeyValueChangeAnswer> done);

  void Call(const IscsiListRequest& request, Done<IscsiListAnswer> done);
  void Call(const IscsiChangeRequest& request, Done<ChangeAnswer> done);

  void Call(const AccessStatusRequest& request, Done<AccessStatusAnswer> done);
  void Call(const AccessLockRequest& request, Done<ChangeAnswer> done);
  void Call(const TokenListRequest& request, Done<TokenListAnswer> done);
  void Call(const TokenCreateRequest& request, Done<TokenCreateAnswer> done);
  void Call(const TokenDeleteRequest& request, Done<ChangeAnswer> done);
  void Call(const SecurityStatusRequest& request, Done<SecurityStatusAnswer> done);
  void Call(const SecretRotateRequest& request, Done<ChangeAnswer> done);
  void Call(const AccessEncryptRequest& request, Done<ChangeAnswer> done);
  void Call(const DiskProtectRequest& request, Done<ChangeAnswer> done);
  // Always fails: the log belongs to the listeners, whose GuardedCommands answer this.
  void Call(const AuditListRequest& request, Done<AuditListAnswer> done);
  // Of nodes and clients. GuardedCommands answer for a metadata daemon, which need not lead.
  void Call(const DaemonReportRequest& request, Done<DaemonReportAnswer> done);

  void Call(const JoinTokenCreateRequest& request, Done<JoinTokenCreateAnswer> done);
  void Call(const JoinTokenRedeemRequest& request, Done<JoinTokenRedeemAnswer> done);
  void Call(const RestrictedJoinRequest& request, Done<RestrictedJoinAnswer> done);
  void Call(const HostEnrollRequest& request, Done<HostEnrollAnswer> done);
  void Call(const StandbyStatusRequest& request, Done<StandbyStatusAnswer> done);

  void Call(const ClusterLevelRequest& request, Done<ClusterLevelAnswer> done);
  void Call(const ClusterLevelRaiseRequest& request, Done<ChangeAnswer> done);

  void Call(const MetadataStatusRequest& request, Done<MetadataStatusAnswer> done);
  void Call(const ForgottenListRequest& request, Done<ForgottenListAnswer> done);
  void Call(const ForgottenAdoptRequest& request, Done<ChangeAnswer> done);
  void Call(const RollbackConfirmRequest& request, Done<ChangeAnswer> done);
  void Call(const MetadataRescanRequest& request, Done<ChangeAnswer> done);
  void Call(const MetadataRemoveRequest& request, Done<ChangeAnswer> done);
  void Call(const MetadataAddRequest& request, Done<MetadataAddAnswer> done);
  void Call(const MetadataJoinRequest& request, Done<MetadataJoinAnswer> done);

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override;
  void Backup(Done<BackupPieces> done) override;
  uint64_t generation() const override;
  bool runs_here() const override { return true; }

 private:
  const metadata::State& state() const;
  const metadata::LiveView& live() const;
  health::HostsView ViewOfHosts() const;
  absl::StatusOr<HostInfo> InfoOfHost(const std::string& name) const;
  absl::StatusOr<JoinTokenRedeemRequest::Restriction> RestrictionOf(
      const JoinTokenCreateRequest& request) const;
  absl::Status CheckClaim(const JoinTokenRedeemRequest& claim, bool is_restricted) const;
  StatusAnswer StatusOfProject(const std::string& project) const;
  health::Findings OfIscsi() const;
  health::Findings OfStandbys(const MetadataStatusAnswer& status) const;
  // Causes come first. It fills `survival` if the answer has one, and leaves the effect on volumes
  // in `summary`.
  health::Findings FindAll(StatusAnswer& answer) const;
  void AddFindings(StatusAnswer& answer);
  void Render(Finding::Remedy& remedy) const;  // for its host
  // What the state cannot know: who is silent just now, and where metadata runs.
  void AddLiveObstacles(const MaintenanceStatusRequest& request,
                        MaintenanceStatusAnswer& answer) const;
  // One attempt at a change whose caller has given a request ID.
  void RunAttempt(const google::protobuf::Message& request,
                  std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
                  Ended ended);
  ChangeAnswer AnswerFrom(const metadata::CommandResult& result) const;
  // The only way from a request into the log, because its caller may ask for a dry run.
  using Proposed = absl::AnyInvocable<void(absl::StatusOr<metadata::CommandResult>)>;
  void Propose(metadata::Command command, const metadata::Caller& caller, Proposed done);
  absl::StatusOr<DryRunAnswer> PreviewOf(const metadata::Command& command,
                                         const metadata::Caller& caller);
  Survival SurvivalNow() const;
  // `done` must have the request's caller.
  void Change(metadata::Command command, Done<ChangeAnswer> done);
  // As Leader::Propose, but a command that finds too many parents in a row waits for their merge.
  void ProposeOrAwaitMerge(metadata::Command command, metadata::Caller caller,
                           absl::AnyInvocable<void(absl::StatusOr<metadata::CommandResult>)> done,
                           int tries = 0);
  void ExplainSpace(const SpaceListRequest& request, Done<SpaceListAnswer> done);
  void Update(const VolumeUpdateRequest& request, Done<ChangeAnswer> done);
  // `snapshot`: only one, or only a volume.
  absl::StatusOr<Volume> Find(const std::string& name, std::optional<bool> snapshot) const;
  // Below, `project` is the caller's, and what it does not own is left out. Empty: it has none.
  // The client of this name, if there is one, else the id that was given.
  absl::StatusOr<uint32_t> FindClient(const std::string& name, uint32_t id,
                                      const std::string& project) const;
  // By name; those without one first, by id.
  std::vector<const Volume*> ByName(bool snapshots, const std::string& project) const;
  const Volume* ParentOf(const Volume& volume, const std::string& project) const;
  VolumeInfoAnswer Describe(const Volume& volume, const std::string& project) const;
  VolumeListAnswer Describe(const VolumePage& page, const std::string& project) const;
  Attachment Describe(const metadata::AttachmentRecord& record, const std::string& project) const;
  void DescribeSnapshot(const Volume& snapshot, const std::string& project,
                        VolumeInfoAnswer& info) const;
  // When an operation on snapshots is over, done or given up; 0: at once. kCancelled if `caller`
  // has gone before.
  void AfterOperation(uint64_t operation, metadata::Caller caller,
                      absl::AnyInvocable<void(absl::Status)> then);
  absl::Status FailureOf(uint64_t operation) const;
  ChangesPosition Now() const;
  // All after the answer's position, which moves on.
  void AddChanges(const ChangesRequest& request, const std::string& project,
                  ChangesAnswer& answer) const;
  // Those with this number and later ones.
  void AddServices(const ChangesRequest& request, uint64_t from, ChangesAnswer& answer) const;
  void AddAlarms(const ChangesRequest& request, uint64_t after, ChangesAnswer& answer) const;
  storpool::Change AsItIs(const metadata::ChangeHistory::Change& changed,
                          const std::string& project) const;
  // A time that is asked for as an age becomes one of the wall clock (0: never).
  template <class Request>
  absl::Status ResolveDeleteTime(Request& request) const;

  metadata::Leader& leader_;
  const env::Clock& clock_;
  Self self_;
  Attempts attempts_;
  std::string invited_host_;  // to take up the metadata role
  Instant invited_until_;
  std::map<std::pair<std::string, std::string>, int64_t> onsets_;  // by kind and subject
};

// The kind that a request names, if it does: true for a snapshot.
template <class Request>
std::optional<bool> KindAsked(const Request& request) {
  return request.has_snapshot() ? std::optional<bool>(request.snapshot()) : std::nullopt;
}

template <class Request>
absl::Status Admin::ResolveDeleteTime(Request& request) const {
  constexpr uint64_t kAgeMaxSeconds = uint64_t{1} << 40;
  const int64_t now = clock_.WallSeconds();
  if (request.has_delete_after_seconds()) {
    if (request.delete_after_seconds() > kAgeMaxSeconds) {
      return metadata::InvalidParam("deleteAfter is too large");
    }
    const int64_t after = static_cast<int64_t>(request.delete_after_seconds());
    request.set_delete_at_seconds(after == 0 ? 0 : now + after);
  } else if (request.delete_at_seconds() != 0 && request.delete_at_seconds() < now) {
    return metadata::InvalidParam("targetDeleteDate is in the past");
  }
  return absl::OkStatus();
}

}  // namespace storpool::api
