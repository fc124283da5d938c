// What uploads read and downloads write: a snapshot, a volume or a file. Calls block.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "storpool/v1/admin_volumes.pb.h"

namespace storpool::backup {

struct ByteRange {
  uint64_t begin = 0;
  uint64_t end = 0;
};

struct Transfer {
  enum class Op { kRead, kWrite, kZero };
  Op op = Op::kRead;
  ByteRange range;
  char* data = nullptr;  // not for kZero
};

// Performs transfers that do not overlap, in any order.
using Image = std::function<absl::Status(const std::vector<Transfer>& transfers)>;

// One page of the ranges in which a snapshot may differ from `since`, or may hold data if that is
// empty. kInvalidArgument or kNotFound: `since` is not an ancestor, or is gone.
using ListChanges = std::function<absl::StatusOr<SnapshotChangesAnswer>(const std::string& since,
                                                                        uint64_t offset_bytes)>;

// Reads such a list in ascending order, with one page in memory.
class ChangeCursor {
 public:
  ChangeCursor(ListChanges list, std::string since)
      : list_(std::move(list)), since_(std::move(since)) {}

  // Its parts within `window`, which begins at a block and ends within the snapshot. They are
  // widened to whole blocks, except at the end of the window.
  absl::StatusOr<std::vector<ByteRange>> Within(ByteRange window);

 private:
  const ListChanges list_;
  const std::string since_;
  uint64_t page_begin_ = 0;
  SnapshotChangesAnswer page_;
};

}  // namespace storpool::backup
