// What a drive is to a cluster, and whether it may be overwritten. Everything that formats or
// erases decides by this verdict.
//
// Invariant: nothing here writes.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "lib/embed/disks/drive_contents.h"

namespace storpool::embed {

struct DriveVerdict {
  enum class Kind : uint8_t {
    kBlank,
    kDisk,        // one disk that begins where the place does
    kJournal,     // likewise
    kDamaged,     // likewise, a disk without an intact header
    kShared,      // several of these, one that begins later, or one under foreign data
    kPart,        // the place cuts through one; never overwritten, even by force
    kForeign,     // data of another program
    kUnreadable,  // `fault` says why
  };

  Kind kind = Kind::kBlank;
  DriveContents contents = {};
  ClusterUuid cluster = {};  // for which it was judged
  absl::Status fault = {};   // why no node could open it, if it is a disk or unreadable

  bool is_blank() const { return kind == Kind::kBlank; }
  // The disk, if it is one of `cluster`; else nullptr.
  const Occupant* OwnDisk() const;
  // Completes "disk PATH ...". Empty if it is blank.
  std::string Describe() const;
  // Adds the drive at `path` as the object of a refusal, and the reason if there is one.
  absl::Status Explain(const std::string& path, const absl::Status& refusal) const;
  // Whether the drive has something that may be erased. The caller checks whose it is.
  absl::Status CheckErasable(bool force) const;
};

DriveVerdict Judge(absl::StatusOr<DriveContents> contents, const ClusterUuid& cluster);
// For a drive that is to serve the cluster. Fails if it is in use, too small, or a disk that only
// another release can open. It fails also if the drive cannot be read, unless that may be a disk's
// damaged header. Blocks, but not for long if a disk of the cluster fills the place.
absl::StatusOr<DriveVerdict> JudgeDrive(const std::string& path, const ClusterUuid& cluster);

// The status, as "disk PATH: ...".
absl::Status AboutDisk(const std::string& path, const absl::Status& status);

}  // namespace storpool::embed
