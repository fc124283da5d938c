// Blocks on their way from foreign parents into the volume's own lineage (design 9.4): they are
// read through the ancestors, then written by fills, which take effect only where the lineage has
// no entry. For a small write that its head could not complete, or as a piece of a promotion.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "lib/base/buffer.h"
#include "lib/client/volume/block_bits.h"
#include "lib/client/volume/request.h"

namespace storpool::client {

class FillPieceEvents {
 public:
  virtual ~FillPieceEvents() = default;
  // All of the piece is in the lineage, or why not. Not from within the call that began it.
  // `read_bytes`: of data, from the ancestors.
  virtual void OnFilled(const absl::Status& status, uint64_t read_bytes) = 0;
};

struct BaseFill : ListNode<BaseFill> {
  Request* write = nullptr;          // the small write that waits for it; or
  FillPieceEvents* owner = nullptr;  // whose piece it is
  Part part;                         // whole blocks
  BlockBits absent;                  // without an entry here
  BlockBits data;                    // of these, where an ancestor has data
  Buffer payload;                    // of the whole part
  // While the base of a cancelled move is read: what the ancestors above it have.
  BlockBits newer_data;
  Buffer newer_payload;
  uint64_t read_bytes = 0;
  uint32_t requests_left = 0;
  absl::Status status;

  void Reset() {
    write = nullptr;
    owner = nullptr;
    absent = data = newer_data = BlockBits();
    payload = newer_payload = Buffer();
    read_bytes = 0;
    requests_left = 0;
    status = absl::OkStatus();
  }
};

}  // namespace storpool::client
