// Reads scattered extents in few device requests (design 4.12): those that lie close together on
// the device are one vectored read, gaps included.
//
// Invariants: a sector that cannot be read fails only the extent that contains it; the segments are
// not reused until all has been read; in steady state nothing is allocated.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/chunkstore/store_core.h"

namespace storpool::chunkstore {

class JoinedReads {
 public:
  // Blocks that lie side by side, on the device and in memory.
  struct Extent {
    uint64_t location = 0;
    uint8_t* memory = nullptr;
    uint32_t blocks = 0;
    uint32_t tag = 0;  // the owner's
    bool is_unreadable = false;

    uint64_t end() const { return location + uint64_t{blocks} * kUnitsPerBlock; }
  };
  // An error has failed the store. It may start the next read.
  using Done = absl::AnyInvocable<void(const absl::Status&)>;

  JoinedReads(StoreCore& core, Done done) : core_(core), done_(std::move(done)) {}
  JoinedReads(const JoinedReads&) = delete;
  JoinedReads& operator=(const JoinedReads&) = delete;

  // Whether one request may read both; `next` lies behind `first`. Reading 16 KiB along costs about
  // as much as another request.
  static bool AreNear(const Extent& first, const Extent& next) {
    return (next.location - first.end()) * kLocationUnitBytes <= 16u << 10;
  }

  // The owner fills it before Start, which sorts it by location.
  std::vector<Extent>& extents() { return extents_; }
  // With at most so many requests under way. If there is no extent it is done within the call.
  void Start(size_t depth_max);
  // With few requests under way, since those of clients wait behind them.
  void StartInBackground() { Start(core_.device.info().rotational ? 2 : 16); }

 private:
  struct Request : env::DeviceIo {
    void OnDone(const absl::Status& status) override { owner->OnRequestDone(*this, status); }
    JoinedReads* owner = nullptr;
    size_t first = 0, end = 0;  // of the extents
    // Not shared: a device that verifies what it has read would see other requests change it.
    Buffer gaps;
  };

  size_t AddJoinedFrom(size_t first);
  void AddRequest(size_t first, size_t end, uint64_t gap_bytes);
  bool PlanRetries();
  void Submit();
  void OnRequestDone(Request& request, const absl::Status& status);
  void End();

  StoreCore& core_;
  Done done_;
  std::vector<Extent> extents_;
  std::vector<Request> requests_;
  std::vector<env::IoSlice> slices_;
  std::vector<size_t> to_retry_;  // extents of joined requests that failed
  size_t submitted_ = 0;          // of the requests
  size_t under_way_ = 0;
  size_t depth_max_ = 0;
  bool is_submitting_ = false;
  absl::Status status_;
};

}  // namespace storpool::chunkstore
