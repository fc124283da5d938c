// Reads and writes qcow2, vmdk and vhdx images by running qemu-img.
//
// Invariant: qemu-img is always told the formats, so it never guesses them from a guest's data.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "cli/image/sparse_copy.h"

namespace storpool::cli {

struct QemuImage {
  std::string location;  // an absolute path, or "nbd:..."
  std::string format;
};

struct ImageFacts {
  uint64_t size_bytes = 0;    // as a guest sees it
  std::string external_file;  // a backing, data or extent file; empty if it has none
};

absl::StatusOr<ImageFacts> InspectImage(const QemuImage& image);
// A conversion would read the missing parts of a truncated image as zeros. Opens its other files.
absl::Status CheckImage(const QemuImage& image);

// A raw target exists and reads as zeros. Any other is created.
absl::Status ConvertImage(const QemuImage& source, const QemuImage& target,
                          const CopyProgress& progress);

}  // namespace storpool::cli
