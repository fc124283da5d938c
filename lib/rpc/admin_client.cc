#include "lib/rpc/admin_client.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <algorithm>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/api/admin_methods.h"
#include "lib/base/check.h"
#include "lib/control/leader_search.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/api_error.h"
#include "lib/rpc/channel.h"
#include "lib/rpc/headers.h"

namespace storpool::rpc {
namespace {

using std::chrono::milliseconds;

constexpr uint32_t kRequestIdLevel = 2;
constexpr milliseconds kBetweenRounds{100};
// In the first round, so that a machine that is gone costs little; a slow one has more in the next.
constexpr Duration kConnectLimitFirst = Duration::Millis(300);
constexpr Duration kConnectLimitMin = Duration::Millis(100);
constexpr Duration kConnectLimitMax = Duration::Seconds(20);

absl::Status FromMetadata(const grpc::Status& status) {
  const ApiError error = ErrorOf(status);
  // "busy" travels as kUnavailable, which is for metadata that cannot be reached here.
  const auto code = error.name() == "busy" ? absl::StatusCode::kFailedPrecondition
                                           : static_cast<absl::StatusCode>(status.error_code());
  return absl::Status(code, error.descr());
}

// Whether metadata itself has said something, not only a connection or a daemon without a leader.
bool IsAnswer(const grpc::Status& status) {
  if (!status.error_details().empty()) return !ErrorOf(status).unanswered();
  return status.error_code() != grpc::StatusCode::UNAVAILABLE &&
         status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED;
}

// A daemon that knows no leader says that it did nothing.
bool WasNotExecuted(const grpc::Status& status) {
  const ApiError error = ErrorOf(status);
  return error.unanswered() && error.transient();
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

std::vector<std::string> AdminClient::Addresses() {
  const std::lock_guard lock(mutex_);
  return addresses_;
}

void AdminClient::Learn(const std::string& answered, const std::string& all) {
  const std::lock_guard lock(mutex_);
  if (!all.empty()) addresses_ = control::MergeAddresses(absl::StrSplit(all, ' '), configured_);
  addresses_ = control::MergeAddresses({answered}, addresses_);
}

absl::Status AdminClient::Send(const std::string& what, const Message& request, Message& answer,
                               Deadline deadline, Resend resend) {
  std::string last = "no answer";
  const std::vector<std::string> addresses = Addresses();
  for (Duration connect_limit = kConnectLimitFirst;;
       connect_limit = std::min(connect_limit * 2, kConnectLimitMax)) {
    for (const std::string& address : addresses) {
      grpc::ClientContext context;
      Duration limit = connect_limit;
      if (deadline != Deadline::max()) {
        context.set_deadline(std::chrono::system_clock::now() +
                             std::chrono::nanoseconds(LeftUntil(deadline).nanos()));
        limit = std::clamp(LeftUntil(deadline), kConnectLimitMin, connect_limit);
      }
      const auto channel = Dial(address, limit, key_);
      if (!channel.ok() || !IsConnected(**channel, limit)) {
        last = channel.ok() ? "no connection" : std::string(channel.status().message());
        continue;
      }
      const grpc::Status status = CallAdmin(**channel, context, request, answer);
      if (IsAnswer(status)) {
        Learn(address, HeaderOf(context.GetServerTrailingMetadata(), kAddressesHeader));
        return status.ok() ? absl::OkStatus() : FromMetadata(status);
      }
      last = status.error_message();
      if (resend == Resend::kNever && !WasNotExecuted(status)) {
        return absl::DeadlineExceededError(
            absl::StrCat(what, ": metadata at ", address, " has not answered: ", last,
                         "; check whether the change was made before repeating it"));
      }
    }
    if (LeftUntil(deadline) == Duration()) {
      return absl::DeadlineExceededError(absl::StrCat(
          what, ": metadata at ", absl::StrJoin(addresses, ", "), " has not answered: ", last));
    }
    std::this_thread::sleep_for(kBetweenRounds);
  }
}

absl::Status AdminClient::Call(Message& request, Message& answer, Deadline deadline) {
  bool is_repeatable = api::MethodOf(request).is_query();
  if (const auto* id = request.GetDescriptor()->FindFieldByName("request_id")) {
    const absl::StatusOr<bool> takes_ids = HasLevel(kRequestIdLevel, deadline);
    if (!takes_ids.ok()) return takes_ids.status();
    is_repeatable = *takes_ids;
    if (*takes_ids && !request.GetReflection()->HasField(request, id)) {
      env::PosixEntropy entropy;
      request.GetReflection()->SetString(
          &request, id, absl::StrCat(absl::Hex(entropy.Next()), "-", absl::Hex(entropy.Next())));
    }
  }
  return Send(request.GetDescriptor()->name(), request, answer, deadline,
              is_repeatable ? Resend::kIfUnanswered : Resend::kNever);
}

absl::StatusOr<std::string> AdminClient::Backup(int64_t timeout_ms) {
  const auto channel = Dial(Addresses().front(), kConnectLimitMax, key_);
  if (!channel.ok()) return channel.status();
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + milliseconds(timeout_ms));
  std::string backup;
  const grpc::Status status = ReadBackup(**channel, context, [&backup](const std::string& piece) {
    backup += piece;
    return true;
  });
  if (!status.ok()) return FromMetadata(status);
  return backup;
}

absl::StatusOr<bool> AdminClient::HasLevel(uint32_t level, Deadline deadline) {
  if (level_ >= level) return true;
  ClusterLevelAnswer answer;
  const absl::Status status = Send("reading the feature level", ClusterLevelRequest(), answer,
                                   deadline, Resend::kIfUnanswered);
  if (absl::IsUnimplemented(status)) return false;  // the first release
  SP_RETURN_IF_ERROR(status);
  level_ = answer.level();
  return answer.level() >= level;
}

}  // namespace storpool::rpc
