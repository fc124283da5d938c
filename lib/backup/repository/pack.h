// A pack: blocks of one span, then the table of their extents. Pure.
//
// Invariant: extents ascend without overlap, and lie within the span.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/limits.h"

namespace storpool::backup {

inline constexpr uint64_t kSpanBytes = uint64_t{1} << 30;
inline constexpr uint32_t kBlocksPerSpan = kSpanBytes / kBlockBytes;

struct PackExtent {
  uint32_t first_block = 0;  // within the span
  uint32_t blocks = 0;
  bool zero = false;  // it has no data in the pack
};

bool IsZeroBlock(std::string_view block);

class PackBuilder {
 public:
  // In ascending order. `data` is a whole block, or empty for zeroes.
  void Add(uint32_t block, std::string_view data);
  bool empty() const { return extents_.empty(); }
  uint64_t data_bytes() const { return data_bytes_; }
  // Valid until Clear, which must come before the next Add.
  std::string_view Finish();
  void Clear();

 private:
  std::string bytes_;
  uint64_t data_bytes_ = 0;
  std::vector<PackExtent> extents_;
};

// The data of the extents that have any begins at offset 0 of `pack`, in their order.
absl::StatusOr<std::vector<PackExtent>> ParsePack(const std::string& name, std::string_view pack);

}  // namespace storpool::backup
