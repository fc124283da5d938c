// Questions about the attachments of a volume or snapshot.
#pragma once

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

std::vector<uint64_t> AttachedVolumes(const Records& r, uint32_t client);
// The read-write sessions of the volume that may write a layer older than `layer`.
std::vector<const AttachmentRecord*> WritersBelow(const Records& r, uint64_t volume,
                                                  uint32_t layer);
// Also those that will write when their fence is over.
std::vector<uint32_t> WritingClients(const Records& r, uint64_t volume);
absl::Status CheckOneWriter(const Records& r, const Volume& volume);
absl::Status CheckDetached(const Records& r, const Volume& volume);
// From some client.
bool IsBeingDetached(const Records& r, uint64_t volume);
// Fails if a client that is not among `except` holds the volume's write lock.
absl::Status CheckUnlocked(const Records& r, const Volume& volume,
                           const std::vector<uint32_t>& except);
// Fails if the client's lease has ended, or if `lease` is neither 0 nor its current one.
absl::Status CheckLease(const Records& r, uint32_t client, uint64_t lease);

}  // namespace storpool::metadata
