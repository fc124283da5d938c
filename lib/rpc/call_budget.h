// Bounds the memory that the requests and unsent replies of all open admin calls use together.
//
// Invariant: a request takes at most half of what is free, so large calls are refused before small
// ones. Charges may be released on any thread, and may outlive the budget.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <cstddef>
#include <memory>

#include "absl/status/statusor.h"
#include "google/protobuf/message.h"

namespace storpool::rpc {

class CallBudget {
 public:
  static constexpr size_t kBytes = size_t{128} << 20;
  // On the wire. Parsing can multiply it by 70.
  static constexpr size_t kRequestBytesMax = size_t{4} << 20;

  // Counts against the budget until its last copy is destroyed.
  using Charge = std::shared_ptr<const void>;

  // Fills `request`. kUnavailable: it fits once other calls have ended.
  absl::StatusOr<Charge> Parse(grpc::ByteBuffer bytes, google::protobuf::Message& request);
  // For memory that is in use already.
  Charge Add(size_t bytes);

 private:
  const std::shared_ptr<std::atomic<size_t>> used_ = std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace storpool::rpc
