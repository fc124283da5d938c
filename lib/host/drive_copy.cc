#include "lib/host/drive_copy.h"

#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/disks/offline_disks.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/env/posix/durable_file.h"
#include "lib/offline/summary.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::host {

absl::Status ReadDriveCopy(const std::vector<std::string>& paths, const std::string& keys,
                           const embed::ClusterFile& cluster, DriveCopy& copy) {
  absl::Status failure;
  for (const std::string& path : paths) {
    embed::OfflineDisks disks(keys);
    const absl::StatusOr<offline::OfflineDisk*> disk = disks.Open(path);
    const absl::Status status = disk.ok() ? (*disk)->Recover() : disk.status();
    failure.Update(status);
    if (status.ok()) offline::AddSummary(**disk, copy.disks);
  }
  if (copy.disks.disks().empty()) SP_RETURN_IF_ERROR(failure);
  env::MemoryKeyValueStore store;
  SP_ASSIGN_OR_RETURN(
      copy.rebuilt,
      metadata::Rebuild(copy.disks, std::string(cluster.uuid.begin(), cluster.uuid.end()), "",
                        store,
                        cluster.secret.empty() ? std::vector<ClusterKey>() : KeysOf(cluster)));
  return copy.records.Load(store);
}

absl::Status RestoreDriveCopy(const metadata::DiskSummaries& disks,
                              const embed::ClusterFile& cluster, const std::string& folder) {
  SP_RETURN_IF_ERROR(embed::MakeFolder(folder));
  SP_RETURN_IF_ERROR(
      env::WriteFileDurably(embed::ClusterFilePath(folder), embed::FormatClusterFile(cluster)));
  return embed::RebuildMetadata(disks, folder).status();
}

}  // namespace storpool::host
