// Sends admin commands to whichever metadata daemon answers. Any thread; blocks.
//
// Invariant: a command that may have been executed is sent again only if that is harmless.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/api/admin_methods.h"
#include "lib/base/types.h"
#include "lib/rpc/key.h"

namespace storpool::rpc {

// Steady, so that a change of the wall clock ends no wait.
using Deadline = std::chrono::steady_clock::time_point;

// `timeout_ms` from now; negative: never.
Deadline DeadlineIn(int64_t timeout_ms);
// What is left until then, for calls that take a time: negative for never, else 0 or more.
Duration LeftUntil(Deadline deadline);

class AdminClient {
 public:
  using Message = google::protobuf::Message;
  enum class Resend { kNever, kIfUnanswered };

  // `metadata`: "host:port" of each daemon, at least one. It learns the others from answers.
  explicit AdminClient(std::vector<std::string> metadata, Key key = {})
      : configured_(std::move(metadata)), key_(std::move(key)), addresses_(configured_) {}

  // Tries the addresses in turn until one answers. kDeadlineExceeded begins with `what`, and means
  // that the outcome is unknown.
  absl::Status Send(const std::string& what, const Message& request, Message& answer,
                    Deadline deadline, Resend resend);

  // Send, for any command. Queries are resent, and so are changes that take a request id, which is
  // filled in.
  absl::Status Call(Message& request, Message& answer, Deadline deadline);

  // Send, for a request that is safe to repeat.
  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Ask(const Request& request, int64_t timeout_ms = 30'000) {
    api::AnswerOf<Request> answer;
    const absl::Status status = Send(request.GetDescriptor()->name(), request, answer,
                                     DeadlineIn(timeout_ms), Resend::kIfUnanswered);
    if (!status.ok()) return status;
    return answer;
  }

  // A metadata backup, from the daemon that answered last.
  absl::StatusOr<std::string> Backup(int64_t timeout_ms);

  // Whether the cluster has reached this feature level.
  absl::StatusOr<bool> HasLevel(uint32_t level, Deadline deadline);

 private:
  std::vector<std::string> Addresses();
  void Learn(const std::string& answered, const std::string& all);

  const std::vector<std::string> configured_;
  const Key key_;
  std::mutex mutex_;                    // guards addresses_
  std::vector<std::string> addresses_;  // the one that answered last comes first
  std::atomic<uint32_t> level_ = 0;     // as last seen; a cluster's level never falls
};

}  // namespace storpool::rpc
