#include "lib/client/volume/oldest_request.h"

#include <algorithm>

#include "lib/client/volume/volume.h"

namespace storpool::client {
namespace {

bool ReadsParents(const Request& request) {
  return request.level == 0 && request.parents != nullptr && request.parents->own_answered;
}

// In a clone, a small write waits for the fill of its base, and a read for its parents.
const Request* DependencyOf(const Request& request, const Pool<Request>& requests) {
  if (request.parked) {
    const auto fill = std::ranges::find_if(requests.all(), [&](const Request& other) {
      return other.fill != nullptr && other.fill->write == &request;
    });
    return fill == requests.all().end() ? nullptr : &*fill;
  }
  if (!ReadsParents(request)) return nullptr;
  for (const ParentStep& step : request.parents->steps) {
    if (step.request != nullptr) return step.request;
  }
  return nullptr;
}

Wait WaitOf(const Request& request) {
  if (ReadsParents(request)) return {Wait::kMap, {}};  // No parent could be asked yet.
  const bool is_held = request.is_write() && request.order == 0 && request.volume->held_for() != 0;
  return is_held ? Wait{Wait::kSnapshot, {}} : request.chain->LaneOf(request).WaitsFor();
}

}  // namespace

// A call that is queued for its turn has no requests yet, but is behind an older call that has.
std::optional<OldestRequest> FindOldestRequest(const Pool<Request>& requests) {
  const Request* oldest = nullptr;
  for (const Request& request : requests.all()) {
    if (request.call == nullptr) continue;
    if (oldest == nullptr || request.call->began < oldest->call->began) oldest = &request;
  }
  if (oldest == nullptr) return std::nullopt;
  const Request* blocker = oldest;
  while (const Request* next = DependencyOf(*blocker, requests)) blocker = next;
  return OldestRequest{.volume = oldest->volume->session().volume,
                       .is_write = oldest->is_write(),
                       .began = oldest->call->began,
                       .chain = blocker->chain->chain(),
                       .wait = WaitOf(*blocker)};
}

}  // namespace storpool::client
