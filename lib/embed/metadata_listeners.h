// The listeners of a MetadataServer (gRPC, JSON API, dashboard), with their TLS certificate.
//
// Invariant: every command from a listener is authorized by api::GuardedCommands.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/api/guarded_commands.h"
#include "lib/dashboard/dashboard.h"
#include "lib/embed/metadata_keys.h"
#include "lib/embed/metadata_server.h"
#include "lib/env/posix/sparing_log.h"
#include "lib/http/json_api.h"
#include "lib/rpc/admin_service.h"
#include "lib/rpc/backup_service.h"
#include "lib/rpc/control_service.h"
#include "lib/server/audit/audit_file.h"
#include "lib/server/listeners/grpc_server.h"
#include "lib/server/listeners/leader_address.h"

namespace storpool::embed {

class MetadataListeners {
 public:
  // What MakeCertificate and Open would say of the names, certificates and keys.
  static absl::Status CheckTls(const MetadataServerOptions& options,
                               const std::optional<env::InterfaceAddress>& floating);

  // On the daemon's `thread`. The daemon ends after Shut, and before this; the others outlive it.
  MetadataListeners(const MetadataServerOptions& options, const MetadataKeys& keys,
                    server::ReactorThread& thread, server::Daemon& daemon);
  // In the same turn of that thread, before anything else is called.
  absl::Status MakeCertificate(const std::optional<env::InterfaceAddress>& floating);

  // Both on another thread. Errors name the address or file and the way out.
  absl::Status Open(const std::optional<env::InterfaceAddress>& floating);
  // No call comes any more; their last posts may be on their way.
  void Shut();
  // Those of gRPC, which alone accepts the cluster secret. On the daemon's thread.
  void CloseConnections();

  const std::string& address() const { return grpc_->address(); }
  std::string http_address() const { return http_ == nullptr ? "" : http_->address(); }
  // For `status`; on the daemon's thread.
  std::vector<std::string> Warnings() const;

 private:
  absl::Status OpenHttp(const std::optional<env::InterfaceAddress>& floating);
  absl::Status OpenMetrics();
  void ReadAuditAt(const std::string& address, const AuditListRequest& request,
                   api::Done<AuditListAnswer> done);
  metadata::Visitor VisitorWith(const std::string& token) const;
  bool IsLetIn(const metadata::Visitor& visitor);

  const MetadataServerOptions& options_;
  const MetadataKeys& keys_;
  server::ReactorThread& thread_;
  server::Daemon& daemon_;
  env::SparingLog refusals_;
  server::AuditFile audit_;
  api::GuardedCommands guarded_;
  std::shared_ptr<env::ServerCertificate> certificate_;
  rpc::Authenticator authenticator_;
  rpc::ControlService control_;
  rpc::AdminService admin_;
  rpc::BackupService backups_;
  std::unique_ptr<server::GrpcServer> grpc_;
  server::GrpcServer* open_grpc_ = nullptr;  // the same, for the daemon's thread
  std::unique_ptr<http::JsonApi> json_api_;
  // Both only with --metrics, and for the daemon's thread.
  std::unique_ptr<dashboard::Dashboard> dashboard_;
  std::unique_ptr<server::ReactorThread> audit_reader_;
  std::unique_ptr<http::Server> http_, floating_http_, metrics_;
};

}  // namespace storpool::embed
