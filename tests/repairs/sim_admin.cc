#include "tests/repairs/sim_admin.h"

#include <memory>
#include <optional>

#include "absl/strings/str_cat.h"
#include "lib/api/unanswered.h"
#include "lib/health/metadata_health.h"
#include "lib/metadata/state/errors.h"

namespace storpool::sim {
namespace {

constexpr Duration kLeaderWithin = Duration::Seconds(30), kAnswerWithin = Duration::Seconds(60);
constexpr int kSendsMax = 5;

rpc::CallOutcome OutcomeOf(const absl::Status& status) {
  return {.code = status.code(),
          .error = status.ok() ? ApiError() : metadata::ToApiError(status),
          .is_answer = true,
          .is_from_metadata = true};
}

}  // namespace

rpc::CallOutcome SimAdmin::Send(const Message& request, Message& answer, rpc::TimeLimit) {
  SimMetadata& metadata = cluster_.metadata();
  const auto caller = metadata::Caller().WithRequestId(absl::StrCat("operator-", ++requests_));
  for (int attempt = 0; attempt < kSendsMax && Now() < interrupt_at_; ++attempt) {
    if (!cluster_.Await(kLeaderWithin, [&metadata] { return metadata.ready(); })) break;
    if (const api::AdminMethod method = api::MethodOf(request);
        !method.is_query() && method.log != api::AdminMethod::Log::kUnused) {  // as LogGuard does
      const MetadataStatusAnswer status = metadata.admin().StatusOfMetadata();
      if (status.stands_still())
        return OutcomeOf(health::ExplainStall(absl::StatusCode::kUnavailable, "", status));
    }
    const std::shared_ptr<Message> filled(answer.New());
    const auto result = std::make_shared<std::optional<absl::Status>>();
    const uint64_t life = metadata.life();
    api::Commands& commands = metadata.admin();
    const uint64_t generation = commands.generation();
    commands.Run(request, filled, caller, [result](const absl::Status& s) { *result = s; });
    cluster_.Await(kAnswerWithin, [&] { return result->has_value() || metadata.life() != life; });
    const absl::Status status = result->value_or(api::NoLeader());
    if (api::IsUnanswered(status)) {
      Pause(std::chrono::seconds(1));
      continue;
    }
    answer.CopyFrom(*filled);
    changes_ += status.ok() && !api::MethodOf(request).is_query() &&
                (!metadata.running() || metadata.admin().generation() != generation);
    return OutcomeOf(status);
  }
  absl::Status error = api::NoLeader();
  if (std::optional<MetadataStatusAnswer> status = metadata.StatusWithoutLeader();
      status && status->stands_still()) {
    error = health::ExplainStall(error.code(), "metadata has no leader; ", *status);
  }
  return OutcomeOf(error);
}

rpc::Deadline SimAdmin::Now() const {
  return rpc::Deadline(std::chrono::nanoseconds(cluster_.world().now().nanos()));
}

void SimAdmin::Pause(std::chrono::milliseconds time) {
  cluster_.Await(Duration::Millis(time.count()), [] { return false; });
}

}  // namespace storpool::sim
