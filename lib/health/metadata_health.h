// What the status of the metadata daemons means: votes, stalls, free space, and the way back from a
// lost quorum. Pure, and independent of the leader, so that a daemon without one can explain why.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/remedy/remedy.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::health {

bool Votes(const MetadataStatusAnswer::EtcdMember& member);
// It runs, and is not far behind the log.
bool CanTakeOver(const MetadataStatusAnswer::Daemon& daemon);
bool HasEtcdAlarm(const MetadataStatusAnswer& status, const std::string& alarm);
// The number of votes that etcd needs.
int64_t QuorumOf(const MetadataStatusAnswer& status);
// "the metadata daemon at ADDRESS"; it names a witness as such.
std::string DaemonAt(const MetadataStatusAnswer::Daemon& daemon);
Finding::Remedy RemedyForLostDaemon(const MetadataStatusAnswer::Daemon& daemon);
// A sentence if this daemon should contribute a vote and does not; else empty.
std::string WhyNoVote(const MetadataStatusAnswer& status,
                      const MetadataStatusAnswer::Daemon& daemon);

// Whether a write to the log has been waiting for over 10 s. If so, NoteStall sets `stands_still`
// and the `outlook`.
bool IsStalled(const MetadataStatusAnswer& status);
void NoteStall(MetadataStatusAnswer& status);
// The least drastic one first. `machine` is that of the daemon that gave `status`.
std::vector<Finding::Remedy> RemediesForStall(const MetadataStatusAnswer& status,
                                              const std::string& machine);
// An error with the cause and the remedies after `lead`.
absl::Status ExplainStall(absl::StatusCode code, const std::string& lead,
                          MetadataStatusAnswer status);

enum class SpaceLevel { kEnough, kLow, kFull };
SpaceLevel SpaceLevelOf(const MetadataStatusAnswer::Daemon& daemon);
std::string DescribeSpace(const MetadataStatusAnswer::Daemon& daemon);
// A sentence if the space left for the log must be kept for failovers; else empty.
std::string WhySpaceIsReserved(const MetadataStatusAnswer& status);

// `steps`, with the metadata daemon stopped meanwhile.
remedy::Steps WhileStopped(remedy::Steps steps);
// These turn the stopped daemon of `folder` into the only one.
remedy::Steps RestoreSteps(const std::string& folder);

// Adds it to `warnings` and `findings`. With `daemon`, the remedy is for that one's machine.
struct MetadataWarning {
  std::string text, cause, ends, remedy;
  remedy::Steps steps = {};
  std::string daemon = "";  // its address
  std::string kind = "metadata", subject = "metadata";
  std::vector<Finding::Remedy> other_remedies = {};
};
void AddWarning(const MetadataWarning& warning, MetadataStatusAnswer& status);
// The only daemon has been restored into `folder`, in place of several.
void AddShareWarning(const std::string& folder, MetadataStatusAnswer& status);

// For the daemon at `address`, whose log is not the one in etcd. `folder` is empty if unknown.
inline constexpr char kWhyLogsDiverge[] =
    "a witness, a metadata host or etcd was started from an image, and the cluster has lost "
    "changes";
std::vector<Finding::Remedy> RemediesForDivergence(const std::string& address,
                                                   const std::string& folder,
                                                   const std::string& machine);
// `status` is that daemon's own.
absl::Status ExplainDivergence(const std::string& address, const std::string& why,
                               const MetadataStatusAnswer& status);

}  // namespace storpool::health
