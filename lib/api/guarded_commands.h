// Authorizes every admin command, and writes changes to the audit log. Front ends call this.
//
// Invariants: the leader authorizes from its current state, so a new or deleted token takes effect
// at once at every daemon. Followers reject only callers without credentials of this cluster. A
// caller that no front end has identified is rejected.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "lib/api/audit.h"
#include "lib/api/commands.h"
#include "lib/env/log_sink.h"

namespace storpool::api {

class GuardedCommands final : public Commands {
 public:
  using RecordsNow = std::function<const metadata::Records&()>;
  using ReadAudit = std::function<absl::Status(const AuditListRequest&, AuditListAnswer&)>;

  // `inner` must not answer after this is destroyed. `refusals` logs refusals, and outlives this.
  GuardedCommands(Commands& inner, RecordsNow records, Audit audit, ReadAudit read_audit,
                  env::LogSink& refusals)
      : inner_(inner),
        records_(std::move(records)),
        audit_(std::move(audit)),
        read_audit_(std::move(read_audit)),
        refusals_(refusals) {}

  void set_own_report(std::function<DaemonReport()> report) { own_report_ = std::move(report); }

  // Refuses a caller who may send no request of this type, so that it need not be parsed.
  absl::Status Screen(const google::protobuf::Message& empty_request,
                      const metadata::Caller& caller) {
    return Enter(empty_request, caller, /*is_audited=*/false).status();
  }

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override;
  void Backup(Done<BackupPieces> done) override;
  uint64_t generation() const override { return inner_.generation(); }
  bool runs_here() const override { return inner_.runs_here(); }

 private:
  // Takes a command's outcome, and returns the status for its caller.
  using Leave = absl::AnyInvocable<absl::Status(absl::Status outcome)>;
  absl::StatusOr<Leave> Enter(const google::protobuf::Message& request,
                              const metadata::Caller& caller, bool is_audited);
  void ListAudit(const AuditListRequest& request, std::shared_ptr<AuditListAnswer> answer,
                 metadata::Caller caller, Ended ended);
  void Report(std::shared_ptr<DaemonReportAnswer> answer, metadata::Caller caller, Ended ended);
  // Calls `then` with OK if the leader knows the caller as an administrator of the whole cluster.
  void AskIfAdmin(const std::string& method, metadata::Caller caller, Ended then);

  Commands& inner_;
  const RecordsNow records_;
  Audit audit_;
  const ReadAudit read_audit_;
  std::function<DaemonReport()> own_report_ = [] { return DaemonReport(); };
  env::LogSink& refusals_;
};

}  // namespace storpool::api
