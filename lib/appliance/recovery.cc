#include "lib/appliance/recovery.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/embed/disks/offline_disks.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/metadata/state/restore/metadata_copy.h"
#include "lib/offline/summary.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::appliance {
namespace {

absl::StatusOr<metadata::DiskSummaries> Summarize(const ApplianceOptions& options) {
  const bool has_both = !options.disk_key.empty() && !options.recovery_key.empty();
  metadata::DiskSummaries all;
  absl::Status failure;
  for (const embed::HostDrive& drive : options.disks) {
    embed::OfflineDisks disks(options.disk_key + (has_both ? "," : "") + options.recovery_key);
    const absl::StatusOr<offline::OfflineDisk*> disk = disks.Open(drive.path);
    const absl::Status status = disk.ok() ? (*disk)->Recover() : disk.status();
    failure.Update(status);
    if (status.ok()) {
      offline::AddSummary(**disk, all);
    } else {
      options.log->Log(env::LogLevel::kError, "appliance", std::string(status.message()));
    }
  }
  if (all.disks().empty()) return failure;
  if (std::ranges::any_of(all.disks(), [](const auto& one) { return one.disk() > kNodeIdMax; })) {
    return absl::InvalidArgumentError(
        "these disks belong to a host of a cluster: join it again with them, or if no host is "
        "left, call RebuildCluster");
  }
  return all;
}

}  // namespace

absl::Status RecoverMetadata(const ApplianceOptions& options, bool force,
                             const std::string& folder) {
  SP_ASSIGN_OR_RETURN(const metadata::DiskSummaries disks, Summarize(options));
  const std::string& uuid = disks.disks(0).cluster();
  env::MemoryKeyValueStore unused;
  SP_ASSIGN_OR_RETURN(const metadata::Rebuilt found, metadata::Rebuild(disks, uuid, "", unused));
  if (!found.missing_disks.empty() && !force) {
    return absl::FailedPreconditionError(absl::StrCat(
        "disk ", absl::StrJoin(found.missing_disks, ", "),
        " of this appliance is missing or unreadable; name it too, or use force, which loses the "
        "writes that only it has"));
  }
  if (!found.missing.empty()) {
    options.log->Log(env::LogLevel::kWarning, "appliance",
                     "recovers without the " + absl::StrJoin(found.missing, ", "));
  }
  env::PosixEntropy entropy;
  embed::ClusterFile cluster{.name = found.cluster_name, .secret = embed::DrawSecret(entropy)};
  std::copy_n(uuid.begin(), std::min(uuid.size(), cluster.uuid.size()), cluster.uuid.begin());
  cluster.secret_number = found.rotated_to + 1;
  SP_RETURN_IF_ERROR(embed::MakeFolder(folder));
  SP_RETURN_IF_ERROR(
      env::WriteFileDurably(embed::ClusterFilePath(folder), embed::FormatClusterFile(cluster)));
  return embed::RebuildMetadata(disks, folder).status();
}

}  // namespace storpool::appliance
