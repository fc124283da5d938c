// The level of a cluster says how new every program is that may run in it. What older programs do
// not know waits until the operator has raised the level: commands in the log of metadata, and
// whatever follows from them (docs/reference/compatibility.md).
#pragma once

#include <cstdint>

namespace storpool::model {

// Where a cluster begins. A program that names no level knows this one.
inline constexpr uint32_t kClusterLevelMin = 1;
// The highest that this program knows. What each brings: lib/metadata/state/command_level.cc.
inline constexpr uint32_t kClusterLevelMax = 6;
// The field `request_id` of volume and snapshot changes.
inline constexpr uint32_t kRequestIdFieldLevel = 2;
// From here on every node compares and writes, and metadata keeps what iSCSI needs.
inline constexpr uint32_t kIscsiLevel = 3;
// What lib/csi needs: exclusive attachments, their first generations, snapshots of several writers,
// changed blocks, clones that free themselves.
inline constexpr uint32_t kContainersLevel = 3;
// Disaster recovery: rollbacks, restores, `recover`, and repair by majority. Released files also
// use it for the other features of this level.
inline constexpr uint32_t kRecoveryLevel = 4;
// Stored hosts: joining by token, removal, shutdown, and detection of cloned machines.
inline constexpr uint32_t kHostsLevel = 4;
// One fence for all volumes of a client, and fences on chains that are down.
inline constexpr uint32_t kClientFencesLevel = 4;
inline constexpr uint32_t kLeasedIdsLevel = 4;
inline constexpr uint32_t kWriteLocksLevel = 4;
// Clients are told whether a volume has other writers.
inline constexpr uint32_t kOtherWritersLevel = 4;
inline constexpr uint32_t kTrashLevel = 4;
// Snapshot lifetimes that survive a failover.
inline constexpr uint32_t kLifetimesLevel = 4;
inline constexpr uint32_t kReactorsLevel = 4;
inline constexpr uint32_t kSplitsLevel = 4;
inline constexpr uint32_t kLiveMovesLevel = 4;
inline constexpr uint32_t kRebuildDeadlineLevel = 4;
// Rotation of the secret, `access encrypt`, token expiry, and groups of encrypted disks.
inline constexpr uint32_t kKeysLevel = 4;
// IPv6 portals and networks, and `_` in initiator names.
inline constexpr uint32_t kIscsiIpv6Level = 4;
// Every admin change takes a request ID, in a header.
inline constexpr uint32_t kRequestIdsLevel = 5;
// A move remembers its source, and can be cancelled.
inline constexpr uint32_t kCancelMoveLevel = 5;
// After a failover, clients have the chain confirm their last acknowledged write.
inline constexpr uint32_t kWriteClaimsLevel = 5;
// The cluster records how disks are to be protected, and who has missed a rotation.
inline constexpr uint32_t kProtectionLevel = 5;
inline constexpr uint32_t kHostAddressLevel = 5;
// A disk that missed a restore keeps the writes that the cluster lacks.
inline constexpr uint32_t kLateCopiesLevel = 5;
inline constexpr uint32_t kDirectReadsLevel = 5;
inline constexpr uint32_t kSitesLevel = 5;
inline constexpr uint32_t kProjectsLevel = 5;
inline constexpr uint32_t kRestrictedHostsLevel = 5;
// Metadata stores why a disk is out as data, and what runs each daemon.
inline constexpr uint32_t kCausesLevel = 6;
inline constexpr uint32_t kRunnersLevel = 6;
inline constexpr uint32_t kHistoriesLevel = 6;
inline constexpr uint32_t kMetadataBudgetsLevel = 6;
// The metadata copy on the disks is the whole state, and a restore continues from it.
inline constexpr uint32_t kWholeCopyLevel = 6;
inline constexpr uint32_t kAcceptedRisksLevel = 6;
// The leader offers the lead to a daemon that would serve more after a cut.
inline constexpr uint32_t kHandoverLevel = 6;
// Disks copy fragmented ranges together while they rest.
inline constexpr uint32_t kDefragmentationLevel = 6;
// Disks keep large writes in cells, which need no garbage collection.
inline constexpr uint32_t kCellsLevel = 6;
// Parents are merged into the oldest layer of a line, by inherited entries.
inline constexpr uint32_t kMergesLevel = 6;

}  // namespace storpool::model
