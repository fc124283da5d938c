// Volumes and snapshots: by name or global id, as they are shown, and what stands in their way.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

absl::Status NoSuchVolume(std::string_view name, bool snapshot);
// A volume or snapshot by name or "~globalId"; objectDoesNotExist with the name in it.
absl::StatusOr<Volume> FindVolume(const Records& r, std::string_view name);
// It must be a snapshot, or must be none.
absl::StatusOr<Volume> FindVolume(const Records& r, std::string_view name, bool snapshot);
// A volume or a snapshot; with `snapshot` the latter only.
absl::StatusOr<Volume> FindAttachable(const Records& r, std::string_view name, bool snapshot);

// Whether a volume or snapshot may get this name.
absl::Status CheckVolumeName(const Records& r, const std::string& name, bool snapshot);
// Whether nothing stands in the way of deleting it.
absl::Status CheckDeletable(const Records& r, const Volume& volume);

// As people and clients see it: called as by NameOf, with the name of its template.
Volume Shown(const Records& r, const Volume& volume);
Attachment Shown(const Records& r, const AttachmentRecord& record);

}  // namespace storpool::metadata
