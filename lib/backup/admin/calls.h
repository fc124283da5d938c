// The calls of storpool.Backups, which the gRPC service and the JSON API share.
//
// Invariant: each is composed of admin commands that run as its caller, so roles, the audit log and
// forwarding to the leader apply as they do to those. Reactor thread of metadata.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/api/commands.h"
#include "storpool/v1/backups.pb.h"

namespace storpool::backup {

void Call(api::Commands& commands, const BackupStatusRequest& request,
          api::Done<BackupStatusAnswer> done);
void Call(api::Commands& commands, const BackupListRequest& request,
          api::Done<BackupListAnswer> done);
void Call(api::Commands& commands, const BackupLocationChangeRequest& request,
          api::Done<BackupChangeAnswer> done);
void Call(api::Commands& commands, const BackupScheduleChangeRequest& request,
          api::Done<BackupChangeAnswer> done);
// A repeated restore or export joins the job that is still active.
void Call(api::Commands& commands, const BackupJobCreateRequest& request,
          api::Done<BackupJobAnswer> done);
void Call(api::Commands& commands, const BackupJobInfoRequest& request,
          api::Done<BackupJobAnswer> done);
void Call(api::Commands& commands, const BackupJobChangeRequest& request,
          api::Done<BackupChangeAnswer> done);

// The caller for one of those: a request ID that is reused for another request matches nothing.
metadata::Caller CallerFor(const google::protobuf::Message& request,
                           const metadata::Caller& caller);

inline constexpr uint32_t kUntilDone = UINT32_MAX;
// Creates a job and waits for it. A job that is still active after `seconds` counts as a success.
void RunJob(api::Commands& commands, const BackupJobCreateRequest& request, uint32_t seconds,
            api::Done<BackupJobAnswer> done);

// Runs the requests as jobs of the kind DELETE, until one fails.
void DeleteBackups(api::Commands& commands, const std::vector<BackupJobCreateRequest>& requests,
                   api::Done<BackupChangeAnswer> done);

struct UnexportRequest {
  std::string snapshot;
  std::string location;  // empty: all
  bool force = false;    // cancels an upload
};
// Deletes the backups that were made of this snapshot by its name.
void Unexport(api::Commands& commands, const UnexportRequest& request,
              api::Done<BackupChangeAnswer> done);

}  // namespace storpool::backup
