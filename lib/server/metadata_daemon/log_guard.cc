#include "lib/server/metadata_daemon/log_guard.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/unanswered.h"
#include "lib/api/wrapped_changes.h"
#include "lib/health/metadata_health.h"
#include "lib/metadata/state/errors.h"

namespace storpool::server {
namespace {

constexpr Duration kCheckEvery = Duration::Seconds(1);

using Log = api::AdminMethod::Log;

}  // namespace

LogGuard::LogGuard(env::Reactor& reactor, api::Commands& commands, const std::string& address,
                   std::function<MetadataStatusAnswer()> status)
    : commands_(commands),
      address_(address),
      status_(std::move(status)),
      check_(reactor, [this] { EndStalledChanges(); }) {}

void LogGuard::Run(const google::protobuf::Message& request,
                   std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
                   Ended ended) {
  if (!refusal_.ok()) return ended(api::MarkUnanswered(refusal_));
  api::AdminMethod method = api::MethodOf(request);
  if (api::IsWrapper(request) && !method.is_query()) {
    const absl::StatusOr<api::WrappedChange> change = api::Unwrap(request);
    if (change.ok()) method = api::MethodOf(*change->request);
  }
  if (!runs_here()) {
    ended = [this, tell = std::move(ended)](const absl::Status& outcome) mutable {
      tell(WithCause(outcome));
    };
  } else if (!method.is_query() && method.log != Log::kUnused) {
    if (absl::Status s = Admit(method); !s.ok()) return ended(s);
    changes_.emplace(next_, std::move(ended));
    ended = [this, number = next_++](absl::Status outcome) {
      if (auto change = changes_.extract(number)) change.mapped()(std::move(outcome));
    };
    if (!check_.active()) check_.StartIn(kCheckEvery);
  }
  commands_.Run(request, std::move(answer), std::move(caller), std::move(ended));
}

void LogGuard::Backup(api::Done<BackupPieces> done) { commands_.Backup(std::move(done)); }

absl::Status LogGuard::Admit(const api::AdminMethod& method) const {
  const MetadataStatusAnswer status = status_();
  // Marked so that the caller tries other daemons: this one may be the only one that is cut off.
  if (health::IsStalled(status)) return Explain(absl::StatusCode::kUnavailable, "", status);
  const std::string why = method.log == Log::kSpace ? health::WhySpaceIsReserved(status) : "";
  if (why.empty()) return absl::OkStatus();
  return metadata::InsufficientResources(
      why + "; the rest is reserved for failovers, and 'explain' shows how to free space");
}

absl::Status LogGuard::WithCause(const absl::Status& outcome) const {
  if (!api::IsUnanswered(outcome) || !absl::IsUnavailable(outcome)) return outcome;
  const MetadataStatusAnswer status = status_();
  if (!health::IsStalled(status)) return outcome;
  return Explain(absl::StatusCode::kUnavailable, "metadata has no leader; ", status);
}

absl::Status LogGuard::Explain(absl::StatusCode code, const char* lead,
                               const MetadataStatusAnswer& status) const {
  return api::MarkUnanswered(health::ExplainStall(
      code, absl::StrCat(lead, "the daemon at ", address_, " reports that "), status));
}

void LogGuard::EndStalledChanges() {
  if (changes_.empty()) return;
  const MetadataStatusAnswer status = status_();
  if (!health::IsStalled(status)) return check_.StartIn(kCheckEvery);
  const absl::Status unknown = Explain(
      absl::StatusCode::kUnknown,
      "the change may still be committed: check whether it took effect before you retry; ", status);
  for (auto& [number, ended] : std::exchange(changes_, {})) ended(unknown);
}

}  // namespace storpool::server
