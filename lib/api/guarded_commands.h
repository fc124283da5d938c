// The commands as front ends get them: only what the visitor may do is done, and changes are
// written into the audit log.
//
// What always holds: the daemon that leads decides, by its state of that moment, so a token holds
// and ends at once at every daemon; others turn away only who has no key of the cluster. A caller
// of whom nobody has said who he is has none.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "lib/api/audit.h"
#include "lib/api/commands.h"
#include "lib/env/log_sink.h"

namespace storpool::api {

class GuardedCommands final : public Commands {
 public:
  using RecordsNow = std::function<const metadata::Records&()>;
  using ReadAudit = std::function<absl::Status(const AuditListRequest&, AuditListAnswer&)>;

  // `inner` answers nothing after the end of this. `refusals` hears of each, and outlives this.
  GuardedCommands(Commands& inner, RecordsNow records, Audit audit, ReadAudit read_audit,
                  env::LogSink& refusals)
      : inner_(inner),
        records_(std::move(records)),
        audit_(std::move(audit)),
        read_audit_(std::move(read_audit)),
        refusals_(refusals) {}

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
  // Hears how a command has ended, and says what its caller is told.
  using Leave = absl::AnyInvocable<absl::Status(absl::Status outcome)>;
  absl::StatusOr<Leave> Enter(const google::protobuf::Message& request,
                              const metadata::Caller& caller, bool is_audited);
  void ListAudit(const AuditListRequest& request, std::shared_ptr<AuditListAnswer> answer,
                 metadata::Caller caller, Ended ended);

  Commands& inner_;
  const RecordsNow records_;
  Audit audit_;
  const ReadAudit read_audit_;
  env::LogSink& refusals_;
};

}  // namespace storpool::api
