// The real object stores: a directory, and a bucket of an S3-compatible server.
//
// Invariant: errors name the URL and the cause, and never a credential.
#pragma once

#include <memory>
#include <string>

#include "lib/backup/bridge/host.h"

namespace storpool::backup {

// One of the two below, by its URL, with transfers that overlap. For one thread at a time.
absl::StatusOr<std::shared_ptr<ObjectStore>> OpenStore(const LocationSettings& settings);

// Any thread. The directory and the bucket must exist.
std::unique_ptr<ObjectStore> OpenDirectory(const std::string& path);
absl::StatusOr<std::unique_ptr<ObjectStore>> OpenBucket(const LocationSettings& settings);

}  // namespace storpool::backup
