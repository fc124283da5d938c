// Every command of storpoolctl, by the object that it is about.
#pragma once

#include <functional>
#include <vector>

#include "cli/commands/session.h"
#include "cli/output/output.h"
#include "cli/words/command.h"

namespace storpool::cli {

std::vector<Command> ClusterCommands();
std::vector<Command> HostCommands();
std::vector<Command> HealthCommands();
std::vector<Command> TopCommands();
std::vector<Command> BenchCommands();
std::vector<Command> LossCommands();
std::vector<Command> MaintenanceCommands();
std::vector<Command> RecoverCommands();
std::vector<Command> SetupCommands();
std::vector<Command> MachineCommands();
std::vector<Command> AccessCommands();
std::vector<Command> TokenCommands();
std::vector<Command> JoinTokenCommands();
std::vector<Command> ProjectCommands();
std::vector<Command> SecretCommands();
std::vector<Command> AuditCommands();
std::vector<Command> IscsiListCommands();
std::vector<Command> IscsiPortalCommands();
std::vector<Command> IscsiInitiatorCommands();
std::vector<Command> IscsiTargetCommands();
std::vector<Command> MetadataCommands();
std::vector<Command> MetadataSharingCommands();
std::vector<Command> MetadataStatusCommands();
std::vector<Command> RollbackCommands();
std::vector<Command> ReportCommands();
std::vector<Command> DiskCommands();
std::vector<Command> DiskKeyCommands();
std::vector<Command> DiskListCommands();
std::vector<Command> DriveCommands();
std::vector<Command> ScrubCommands();
std::vector<Command> PlacementGroupCommands();
std::vector<Command> TemplateCommands();
std::vector<Command> VolumeCommands();
std::vector<Command> VolumeStatusCommands();
std::vector<Command> VolumeChangeCommands();
std::vector<Command> TrashCommands();
std::vector<Command> SnapshotCommands();
std::vector<Command> ImageCommands();
std::vector<Command> SpaceCommands();
std::vector<Command> AttachCommands();
std::vector<Command> RelocatorCommands();

// All of them, in the order of the help.
std::vector<Command> AllCommands();
// Sets Command::may_preview.
std::vector<Command> WithPreviews(std::vector<Command> commands);

// StorPool's words for what is not here. They stand in no help and are not run: the summary says
// why, and is the answer.
std::vector<Command> AbsentCommands();

// What most commands share.

// "OK", and info if there is any.
Output ChangeOutput(const ChangeAnswer& answer);
absl::StatusOr<Output> ChangeOutput(const absl::StatusOr<ChangeAnswer>& answer);
// Of the last day, and not acknowledged.
bool IsCurrent(const RaisedAlarm& alarm, int64_t now_seconds);
// With its count, if it was repeated.
std::string TextOf(const RaisedAlarm& alarm);
// "ID" of "disk ID forget".
Parameter DiskIdParameter();
// "key SOURCE" of the commands for encrypted disks, and its value or the node's setting.
Parameter DiskKeyParameter();
std::string DiskKeyOf(const Session& session, const Arguments& arguments);
// Shows "what:  45 %" on a terminal; takes the bytes done and all bytes.
std::function<void(uint64_t, uint64_t)> PercentTo(World& world, const std::string& what);
std::function<void(const std::string&)> WarningsTo(World& world);
// Adds the token, and the command by which a host uses it. `more`: the words after the token.
void AddJoinCommand(const JoinTokenCreateAnswer& answer, const std::string& purpose,
                    const std::string& more, Output& output);
// The same for a token of full members, with each kind of host. `more`: the words after the disks.
void AddMemberJoinCommands(const JoinTokenCreateAnswer& answer, const std::string& more,
                           Output& output);
// Of a command without a server: no generation.
Output LocalOutput(json::Json data, std::string text);

}  // namespace storpool::cli
