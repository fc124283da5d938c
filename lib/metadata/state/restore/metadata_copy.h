// Rebuilds a backup from the metadata copy on the data disks (design 6.13). Below feature level 6
// the copy (the message Ark) has only the records selected here, and disks' configs give the
// chains.
//
// Invariant: such a copy holds no secret. The result is restored like any backup, so nodes correct
// it before metadata decides anything (R22).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/key_value.h"
#include "lib/metadata/state/core/records.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

// Adds a record of the store, if the metadata copy has such. None: it was erased.
void AddToMetadataCopy(std::string_view key, std::optional<std::string_view> value, Ark& ark);
bool IsInMetadataCopy(std::string_view key);

// From the two notes of a disk. The changes count only if they belong to this base.
std::optional<Ark> ParseMetadataCopy(const std::string& base, const std::string& changes);
// Into `store` and `r`, which are empty.
absl::Status LoadMetadataCopy(const Ark& ark, env::KeyValueStore& store, Records& r);

struct Rebuilt {
  size_t volumes = 0;
  size_t snapshots = 0;
  size_t chains = 0;
  std::vector<uint32_t> missing_disks;  // that the metadata copy knows, and that were not given
  size_t chains_without_disk = 0;       // they are down until one of those is back
  std::string cluster_name;
  uint32_t rotated_to = 0;  // the number of the newest secret; 0: it was never rotated
  std::vector<std::string> missing = {};  // what the copy lacks or keeps sealed, for the operator
};

// Fills `store`, which is empty. `uuid` is of the cluster file; `secret_key` as in ClusterRecord,
// unless one of `secrets` opens the copy's own.
absl::StatusOr<Rebuilt> Rebuild(const DiskSummaries& disks, std::string_view uuid,
                                std::string_view secret_key, env::KeyValueStore& store,
                                const std::vector<ClusterKey>& secrets = {});

}  // namespace storpool::metadata
