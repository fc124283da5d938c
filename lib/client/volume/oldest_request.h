// Finds a client's oldest open request and what it waits for, for health reports.
//
// Invariant: the I/O path does no bookkeeping for this. The search reads the pool of requests, so
// it takes time in proportion to the highest queue depth so far.
#pragma once

#include <optional>

#include "lib/base/types.h"
#include "lib/client/volume/lane.h"
#include "lib/client/volume/request.h"

namespace storpool::client {

struct OldestRequest {
  VolumeId volume;
  bool is_write = false;
  Instant began;  // after QoS throttling
  ChainId chain;  // that it waits for, which may be a parent's
  Wait wait;
};

// Considers callers' requests only, not background fills.
std::optional<OldestRequest> FindOldestRequest(const Pool<Request>& requests);

}  // namespace storpool::client
