// Uploads the blocks of a snapshot that its parent backup lacks, and records them in a manifest.
//
// Invariants: every block is read from the snapshot, never from older packs. Below
// `next_offset_bytes` the manifest equals the snapshot, so an upload can stop and resume anywhere.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "lib/backup/repository/audit.h"
#include "lib/backup/repository/image.h"

namespace storpool::backup {

// An unfinished manifest without parent.
Manifest BeginManifest(const BackupInfo& info);
// An unfinished manifest that builds on those spans of `parent` that are undamaged.
Manifest BeginManifest(const BackupInfo& info, const Manifest& parent, const PackSurvey& survey);

// The snapshot of the parent backup.
struct ParentSnapshot {
  Image image;
  ListChanges list_changes;
  uint64_t size_bytes = 0;
};

struct UploadOptions {
  Image snapshot;
  ListChanges list_changes;
  // Asked once, if the snapshot does not descend from the parent's: the two are then compared by
  // reading both. Without one, all data is uploaded.
  std::function<std::optional<ParentSnapshot>()> open_parent = nullptr;
  // Bases hold only the changes since this snapshot; empty: all data.
  std::string origin = "";
  uint64_t number = 0;  // of this attempt
  uint64_t pack_bytes = uint64_t{16} << 20;
  // Gets the stored size of each pack, and may wait.
  std::function<absl::Status(uint64_t stored_bytes)> on_pack = nullptr;
  // Asked after each piece of work.
  std::function<bool()> should_stop = nullptr;
};

// Continues `manifest` until it is finished or told to stop. Its packs are durable on return; the
// manifest itself is not written. After an error it must be discarded.
absl::Status Upload(Repository& repository, const UploadOptions& options, Manifest& manifest);

}  // namespace storpool::backup
