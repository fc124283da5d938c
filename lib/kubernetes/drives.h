// Adds the drives that the chart's values name to a running host. Blocks.
//
// Invariant: a path that the host has taken is formatted again only if it is blank and one of the
// host's disks is gone, because a name such as /dev/sdb may lead to another drive after a reboot.
#pragma once

#include <vector>

#include "absl/status/status.h"
#include "lib/embed/disks/drive_assignment.h"
#include "lib/env/log_sink.h"
#include "lib/host/layout.h"
#include "lib/host/setup.h"

namespace storpool::kubernetes {

// Before `cluster create` or `cluster join` gets these drives.
absl::Status RecordDrives(const host::HostLayout& layout,
                          const std::vector<embed::HostDrive>& drives);

// Before the daemons start: makes a blank drive that replaces a lost one count as new.
absl::Status NoticeReplacedDrives(const host::HostLayout& layout, const host::HostConfig& config,
                                  const std::vector<embed::HostDrive>& drives);

// Formats the new ones, if they are blank, and puts them into placement groups. Also completes an
// interrupted setup. kUnavailable: repeat it.
absl::Status AddNewDrives(const host::HostLayout& layout, const host::HostConfig& config,
                          const std::vector<embed::HostDrive>& drives, env::LogSink& log);

// Takes the drives of forgotten disks out of the node's settings, or its next start would bring
// them back. A disk counts as forgotten only if an earlier call has seen it in the cluster, and
// metadata has not been restored since. A host keeps its last drive, because without one it is no
// storage host.
absl::Status DropForgottenDrives(const host::HostLayout& layout, rpc::AdminClient& admin);

// Before the daemons start: if a dropped drive and a needed one have exchanged their names, the
// settings get the path at which the needed disk is now.
absl::Status FollowRenamedDrives(const host::HostLayout& layout, const host::HostConfig& config,
                                 const std::vector<embed::HostDrive>& drives);

// Starts the node last, after a short wait for metadata to say which drives it is to drop: the pod
// may have been killed before it saw that a disk was forgotten.
absl::Status StartWithoutForgottenDrives(const host::HostLayout& layout,
                                         const host::HostConfig& config,
                                         const std::vector<embed::HostDrive>& drives,
                                         host::HostDaemons& daemons);

}  // namespace storpool::kubernetes
