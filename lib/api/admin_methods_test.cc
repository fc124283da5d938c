// Which requests change something, over all there are.
#include "lib/api/admin_methods.h"

#include <gtest/gtest.h>

#include <set>
#include <string>

namespace storpool::api {
namespace {

TEST(OnlyAsks, HoldsForAllButChanges) {
  std::set<std::string> changes;
#define SP_ADMIN_METHOD(name, Request, Answer) \
  if (!OnlyAsks(Request::default_instance())) changes.insert(#name);
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  EXPECT_EQ(changes, (std::set<std::string>{"AccessEncrypt",
                                            "SecretRotate",
                                            "AccessLock",
                                            "AlarmAcknowledge",
                                            "AlarmClear",
                                            "Attach",
                                            "AttachReconnect",
                                            "ClusterLevelRaise",
                                            "Detach",
                                            "DiskEject",
                                            "DiskForget",
                                            "DiskUpdate",
                                            "IscsiChange",
                                            "HostEnroll",
                                            "JoinTokenCreate",
                                            "JoinTokenRedeem",
                                            "KeyValueChange",
                                            "MaintenanceComplete",
                                            "MaintenanceSet",
                                            "MetadataAdd",
                                            "MetadataJoin",
                                            "MetadataRemove",
                                            "MetadataRescan",
                                            "ForgottenAdopt",
                                            "HostForget",
                                            "HostRemove",
                                            "HostUpdate",
                                            "ClusterShutdown",
                                            "RollbackConfirm",
                                            "Reassign",
                                            "Recover",
                                            "RecoverDiscard",
                                            "PlacementGroupDelete",
                                            "PlacementGroupUpdate",
                                            "RelocatorSet",
                                            "ServiceForget",
                                            "SettingsUpdate",
                                            "SnapshotCreate",
                                            "TemplateCreate",
                                            "TemplateDelete",
                                            "TemplateUpdate",
                                            "TokenCreate",
                                            "TokenDelete",
                                            "TrashConfirm",
                                            "TrashPurge",
                                            "VolumeUndelete",
                                            "VolumeCreate",
                                            "VolumeDelete",
                                            "VolumeFreeze",
                                            "VolumeRebase",
                                            "VolumeRevert",
                                            "VolumeUpdate",
                                            "DiskScrub",
                                            "DiskAdd",
                                            "DiskRemove",
                                            "DiskLocate"}));
  EXPECT_TRUE(OnlyAsks(MetadataBackupRequest()));
}

}  // namespace
}  // namespace storpool::api
