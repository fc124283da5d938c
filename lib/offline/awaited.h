// An operation of a device or a store for a caller that waits for its end.
#pragma once

#include <utility>

#include "absl/status/status.h"
#include "lib/offline/offline_disk.h"

namespace storpool::offline {

template <class Op>
class Awaited : public Op {
 public:
  void OnDone(const absl::Status& status) override {
    has_ended_ = true;
    status_ = status;
  }
  // After it has been begun; then it may be begun again.
  absl::Status Wait(const Loop& loop) {
    loop.run_until([this] { return has_ended_; });
    has_ended_ = false;
    return status_;
  }

 private:
  bool has_ended_ = false;
  absl::Status status_;
};

}  // namespace storpool::offline
