#include "bindings/c/attachments.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <algorithm>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin_methods.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/api_error.h"
#include "lib/rpc/channel.h"

namespace storpool::capi {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kBetweenRounds{100};
// In the first round, so that a machine that is gone costs little; a slow one has more in the next.
constexpr Duration kConnectLimitFirst = Duration::Millis(300);
constexpr Duration kConnectLimitMin = Duration::Millis(100);
constexpr Duration kConnectLimitMax = Duration::Seconds(20);

absl::Status FromMetadata(const grpc::Status& status) {
  const ApiError error = rpc::ErrorOf(status);
  // "busy" travels as kUnavailable, which is for metadata that cannot be reached here.
  const auto code = error.name() == "busy" ? absl::StatusCode::kFailedPrecondition
                                           : static_cast<absl::StatusCode>(status.error_code());
  return absl::Status(code, error.descr());
}

// Whether metadata itself has said something, not only a connection or a daemon without a leader.
bool IsAnswer(const grpc::Status& status) {
  if (!status.error_details().empty()) return !rpc::ErrorOf(status).unanswered();
  return status.error_code() != grpc::StatusCode::UNAVAILABLE &&
         status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED;
}

}  // namespace

Deadline DeadlineIn(int64_t timeout_ms) {
  const Deadline now = std::chrono::steady_clock::now();
  const auto left = std::chrono::duration_cast<milliseconds>(Deadline::max() - now).count();
  if (timeout_ms < 0 || timeout_ms >= left) return Deadline::max();
  return now + milliseconds(timeout_ms);
}

Duration LeftUntil(Deadline deadline) {
  if (deadline == Deadline::max()) return Duration::Millis(-1);
  const auto left = deadline - std::chrono::steady_clock::now();
  return Duration::Nanos(std::max<int64_t>(0, std::chrono::nanoseconds(left).count()));
}

template <class Request>
absl::Status Attachments::Ask(const std::string& what, Deadline deadline,
                              const Request& request) const {
  std::string last = "no answer";
  for (Duration connect_limit = kConnectLimitFirst;;
       connect_limit = std::min(connect_limit * 2, kConnectLimitMax)) {
    for (const std::string& address : metadata_) {
      grpc::ClientContext context;
      if (deadline != Deadline::max()) {
        context.set_deadline(std::chrono::system_clock::now() +
                             std::chrono::nanoseconds(LeftUntil(deadline).nanos()));
      }
      api::AnswerOf<Request> answer;
      const Duration left = deadline == Deadline::max() ? connect_limit : LeftUntil(deadline);
      const auto channel =
          rpc::Dial(address, std::clamp(left, kConnectLimitMin, connect_limit), key_);
      if (!channel.ok()) {
        last = std::string(channel.status().message());
        continue;
      }
      const grpc::Status status = rpc::CallAdmin(**channel, context, request, answer);
      if (status.ok()) return absl::OkStatus();
      if (IsAnswer(status)) return FromMetadata(status);
      last = status.error_message();
    }
    if (LeftUntil(deadline) == Duration()) {
      return absl::DeadlineExceededError(absl::StrCat(
          what, ": metadata at ", absl::StrJoin(metadata_, ", "), " has not answered: ", last));
    }
    std::this_thread::sleep_for(kBetweenRounds);
  }
}

absl::Status Attachments::Attach(const std::string& volume, bool read_only,
                                 Deadline deadline) const {
  AttachRequest request;
  request.set_volume(volume);
  request.set_client(client_.value());
  request.set_rights(read_only ? READ_ONLY : READ_WRITE);
  request.set_no_wait(true);
  return Ask(absl::StrCat("attach ", volume), deadline, request);
}

absl::Status Attachments::Detach(const std::string& volume, Deadline deadline) const {
  DetachRequest request;
  request.set_volume(volume);
  request.set_client(client_.value());
  return Ask(absl::StrCat("detach ", volume), deadline, request);
}

}  // namespace storpool::capi
