#include "lib/api/guarded_commands.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "lib/api/repeats.h"
#include "lib/api/wrapped_changes.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::api {

absl::StatusOr<GuardedCommands::Leave> GuardedCommands::Enter(
    const google::protobuf::Message& request, const metadata::Caller& caller, bool is_audited) {
  if (caller.visitor() == nullptr) {
    return absl::UnauthenticatedError("the front end did not identify the caller");
  }
  const metadata::Visitor& visitor = *caller.visitor();
  const absl::StatusOr<Standing> standing =
      Permit(visitor, request, records_(), audit_.now_seconds());
  if (!runs_here() && (standing.ok() || visitor.key() == metadata::Visitor::TOKEN)) {
    return [](absl::Status outcome) { return outcome; };
  }
  if (!standing.ok()) {
    refusals_.Log(env::LogLevel::kWarning, "access",
                  absl::StrCat("refused ", CommandOf(request), " from ", visitor.from(), ": ",
                               standing.status().message()));
    return standing.status();
  }
  if (standing->role == ACCESS_ROLE_UNSPECIFIED) {
    // Only the outcome shows whether the ticket was valid, and strangers must not fill the log.
    std::shared_ptr<const google::protobuf::Message> kind(request.New());
    return [this, who = standing->who, caller = caller, kind](absl::Status outcome) {
      if (outcome.ok()) audit_.Ended(audit_.Asked(who, *caller.visitor(), *kind), outcome);
      return outcome;
    };
  }
  if (is_audited) {
    const std::string id = caller.request_id().empty() ? "" : RequestKeyOf(caller).id();
    return [this, asked = audit_.Asked(standing->who, visitor, request, id)](absl::Status outcome) {
      audit_.Ended(asked, outcome);
      return outcome;
    };
  }
  // A query may wait for long. A caller whose token was revoked meanwhile gets no answer.
  return [this, caller = caller](const absl::Status& outcome) {
    return outcome.ok() ? StandingOf(*caller.visitor(), records_(), audit_.now_seconds()).status()
                        : outcome;
  };
}

void GuardedCommands::Run(const google::protobuf::Message& request,
                          std::shared_ptr<google::protobuf::Message> answer,
                          metadata::Caller caller, Ended ended) {
  // A wrapper needs the rights of its change, and a bound change is audited as that change.
  absl::StatusOr<WrappedChange> change = WrappedChange();
  if (IsWrapper(request)) {
    if (absl::Status allowed = Screen(request, caller); !allowed.ok()) return ended(allowed);
    change = Unwrap(request);
    if (!change.ok()) return ended(change.status());
  }
  absl::StatusOr<Leave> leave = Enter(change->request != nullptr ? *change->request : request,
                                      caller, !MethodOf(request).is_query());
  if (!leave.ok()) return ended(leave.status());
  if (const auto* list = dynamic_cast<const AuditListRequest*>(&request)) {
    return ListAudit(*list, std::static_pointer_cast<AuditListAnswer>(answer), std::move(caller),
                     std::move(ended));
  }
  if (const auto* report = dynamic_cast<const DaemonReportRequest*>(&request);
      report != nullptr && report->who_case() == DaemonReportRequest::WHO_NOT_SET) {
    return Report(std::static_pointer_cast<DaemonReportAnswer>(answer), std::move(caller),
                  std::move(ended));
  }
  inner_.Run(request, std::move(answer), std::move(caller),
             [leave = *std::move(leave), ended = std::move(ended)](absl::Status outcome) mutable {
               ended(leave(std::move(outcome)));
             });
}

void GuardedCommands::AskIfAdmin(const std::string& method, metadata::Caller caller, Ended then) {
  auto check = [method,
                then = std::move(then)](const absl::StatusOr<AccessStatusAnswer>& access) mutable {
    if (!access.ok() || access->role() == ACCESS_ROLE_ADMIN) return then(access.status());
    then(absl::PermissionDeniedError(method + " needs admin: use a token with that role"));
  };
  inner_.Call(AccessStatusRequest(), {std::move(check), std::move(caller)});
}

// Each daemon serves its own log, but only the leader knows whether a token is still valid.
void GuardedCommands::ListAudit(const AuditListRequest& request,
                                std::shared_ptr<AuditListAnswer> answer, metadata::Caller caller,
                                Ended ended) {
  AskIfAdmin("AuditList", std::move(caller),
             [this, request, answer = std::move(answer),
              ended = std::move(ended)](const absl::Status& allowed) mutable {
               ended(allowed.ok() ? read_audit_(request, *answer) : allowed);
             });
}

// Likewise, but the cluster secret is checked here, because a report must work without a leader.
void GuardedCommands::Report(std::shared_ptr<DaemonReportAnswer> answer, metadata::Caller caller,
                             Ended ended) {
  auto tell = [this, answer = std::move(answer),
               ended = std::move(ended)](const absl::Status& allowed) mutable {
    if (allowed.ok()) *answer->mutable_report() = own_report_();
    ended(allowed);
  };
  if (caller.visitor()->key() == metadata::Visitor::SECRET) return tell(absl::OkStatus());
  AskIfAdmin("DaemonReport", std::move(caller), std::move(tell));
}

// A backup changes nothing, but is audited because it contains the cluster's key.
void GuardedCommands::Backup(Done<BackupPieces> done) {
  metadata::Caller caller = done.caller();
  absl::StatusOr<Leave> leave = Enter(MetadataBackupRequest(), caller, /*is_audited=*/true);
  if (!leave.ok()) return done(leave.status());
  auto take = [leave = *std::move(leave),
               done = std::move(done)](absl::StatusOr<BackupPieces> pieces) mutable {
    const absl::Status told = leave(pieces.status());
    told.ok() ? done(std::move(pieces)) : done(told);
  };
  inner_.Backup({std::move(take), std::move(caller)});
}

}  // namespace storpool::api
