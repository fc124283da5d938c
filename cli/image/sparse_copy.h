// Copies a raw image at a cost in proportion to its data: holes are not read, and blocks of zeros
// are not written.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/block/block_device.h"

namespace storpool::cli {

// A file or a volume. Calls block, and come from several threads. Ranges are whole sectors.
class RawImage {
 public:
  virtual ~RawImage() = default;
  virtual uint64_t size_bytes() const = 0;
  // One or more consecutive extents that begin at this offset.
  virtual absl::StatusOr<std::vector<block::Extent>> Map(uint64_t offset_bytes) = 0;
  virtual absl::Status Read(uint64_t offset_bytes, std::span<uint8_t> target) = 0;
  virtual absl::Status Write(uint64_t offset_bytes, std::span<const uint8_t> bytes) = 0;
};

// Gets the fraction that is done, from one thread at a time. An error stops the work.
using CopyProgress = std::function<absl::Status(double done)>;

using PieceVisitor = std::function<absl::Status(uint64_t offset_bytes, uint64_t size_bytes)>;

// Visits all that is not a hole, in parallel pieces of up to 1 MiB, until the first error.
absl::Status ForEachDataPiece(RawImage& image, const CopyProgress& progress,
                              const PieceVisitor& visit);

// `target` reads as zeros, and is not smaller.
absl::Status CopySparse(RawImage& source, RawImage& target, const CopyProgress& progress);

}  // namespace storpool::cli
