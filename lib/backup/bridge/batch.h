// Performs transfers on a block device, several at a time. Reactor thread only.
//
// Invariant: the device only ever sees buffers of its own pool. A request to a volume has no
// timeout, so this is what lets the caller give up and free its memory.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "lib/backup/repository/image.h"
#include "lib/block/block_device.h"

namespace storpool::backup {

class Batch : public std::enable_shared_from_this<Batch> {
 public:
  // `done` is called once, unless the batch is abandoned. Its errors are kDataLoss,
  // kResourceExhausted or kUnavailable.
  static std::shared_ptr<Batch> Start(std::shared_ptr<block::BlockDevice> device,
                                      const std::vector<Transfer>& transfers,
                                      std::function<void(const absl::Status&)> done);
  // The memory of the transfers is not touched any more.
  void Abandon() { done_ = nullptr; }

 private:
  class Request;
  void StartMore();
  void OnDone(const Request& request, const absl::Status& status);

  std::shared_ptr<block::BlockDevice> device_;  // until the last request has ended
  std::vector<Transfer> left_;                  // the next one last
  std::function<void(const absl::Status&)> done_;
  uint32_t requests_ = 0;
  uint64_t request_bytes_ = 0;
  absl::Status status_;
};

}  // namespace storpool::backup
