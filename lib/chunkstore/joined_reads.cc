#include "lib/chunkstore/joined_reads.h"

#include <algorithm>

namespace storpool::chunkstore {
namespace {

constexpr size_t kJoinedExtentsMax = 128;
// Of all reads under way in a store. Beyond it they are not joined.
constexpr uint64_t kAllGapBytesMax = 2u << 20;

}  // namespace

void JoinedReads::Start(size_t depth_max) {
  depth_max_ = depth_max;
  std::ranges::sort(extents_, {}, &Extent::location);
  for (const Extent& extent : extents_) core_.segments.AddReader(extent.location);
  slices_.reserve(2 * extents_.size());  // Requests point into it.
  for (size_t first = 0; first < extents_.size();) first = AddJoinedFrom(first);
  Submit();
}

// Returns the first extent that it has left out.
size_t JoinedReads::AddJoinedFrom(size_t first) {
  const SegmentTable& segments = core_.segments;
  uint64_t gap_bytes = 0;
  size_t end = first + 1;
  for (; end < extents_.size() && end - first < kJoinedExtentsMax; ++end) {
    const uint64_t location = extents_[end].location;
    const uint64_t gap = (location - extents_[end - 1].end()) * kLocationUnitBytes;
    if (!AreNear(extents_[end - 1], extents_[end]) ||
        core_.gap_bytes + gap_bytes + gap > kAllGapBytesMax ||
        segments.SegmentOf(location) != segments.SegmentOf(extents_[first].location)) {
      break;
    }
    gap_bytes += gap;
  }
  AddRequest(first, end, gap_bytes);
  return end;
}

void JoinedReads::AddRequest(size_t first, size_t end, uint64_t gap_bytes) {
  Request& request = requests_.emplace_back();
  request.owner = this;
  request.first = first;
  request.end = end;
  request.offset_bytes = extents_[first].location * kLocationUnitBytes;
  if (gap_bytes > 0) request.gaps = core_.pool.Allocate(gap_bytes);
  core_.gap_bytes += gap_bytes;
  const size_t first_slice = slices_.size();
  uint8_t* gap = request.gaps.data();
  for (size_t i = first; i < end; ++i) {
    const Extent& extent = extents_[i];
    if (i > first && extent.location > extents_[i - 1].end()) {
      slices_.push_back({gap, (extent.location - extents_[i - 1].end()) * kLocationUnitBytes});
      gap += slices_.back().size_bytes;
    }
    slices_.push_back({extent.memory, size_t{extent.blocks} * kBlockBytes});
  }
  request.slices = std::span(slices_).subspan(first_slice);
}

// After all requests have ended. False: there are none.
bool JoinedReads::PlanRetries() {
  requests_.clear();
  slices_.clear();
  submitted_ = 0;
  for (const size_t i : to_retry_) AddRequest(i, i + 1, 0);
  to_retry_.clear();
  return !requests_.empty();
}

// A device may end a request within Queue.
void JoinedReads::Submit() {
  if (std::exchange(is_submitting_, true)) return;
  do {
    while (submitted_ < requests_.size() && under_way_ < depth_max_) {
      ++under_way_;
      Request& request = requests_[submitted_++];
      status_.ok() ? core_.device.Queue(&request) : OnRequestDone(request, status_);
    }
  } while (under_way_ == 0 && PlanRetries());
  is_submitting_ = false;
  if (under_way_ == 0) End();
}

void JoinedReads::OnRequestDone(Request& request, const absl::Status& status) {
  core_.gap_bytes -= std::exchange(request.gaps, {}).size();
  if (absl::IsDataLoss(status) && request.end == request.first + 1) {
    extents_[request.first].is_unreadable = true;
  } else if (absl::IsDataLoss(status)) {
    for (size_t i = request.first; i < request.end; ++i) to_retry_.push_back(i);
  } else if (!status.ok() && status_.ok()) {
    status_ = status;
    core_.Fail(status);
  }
  --under_way_;
  Submit();
}

void JoinedReads::End() {
  for (const Extent& extent : extents_) core_.segments.DropReader(extent.location);
  done_(std::exchange(status_, absl::OkStatus()));
}

}  // namespace storpool::chunkstore
