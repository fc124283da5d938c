// The ark: the records of metadata that disks keep, and the way from there, and from the configs
// that disks have adopted, to a backup (design 6.13).
//
// Always holds: the ark has no secret in it. What is rebuilt is restored like any backup, so all
// that nodes know better is taken from them before anything is decided (R22).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/key_value.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

// Adds a record of the store, if the ark has such. None: it was erased.
void AddToArk(std::string_view key, std::optional<std::string_view> value, Ark& ark);
bool IsInArk(std::string_view key);

struct Rebuilt {
  size_t volumes = 0;
  size_t snapshots = 0;
  size_t chains = 0;
  std::vector<uint32_t> missing_disks;  // that the ark knows, and that were not given
  size_t chains_without_disk = 0;       // they are down until one of those is back
};

// Fills `store`, which is empty. `uuid` and `secret_key` are of the cluster file.
absl::StatusOr<Rebuilt> Rebuild(const DiskSummaries& disks, std::string_view uuid,
                                std::string_view secret_key, env::KeyValueStore& store);

}  // namespace storpool::metadata
