// A client of the cluster inside storpoolctl, for commands that read or write volumes.
//
// Invariant: its id is leased, so metadata detaches its volumes when it ends or the process dies.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "cli/commands/session.h"
#include "lib/embed/client_server.h"

namespace storpool::cli {

class LeasedClient final : private env::LogSink {
 public:
  // Needs the cluster file and feature level 4. `serves_nbd`: at a socket that only this user can
  // open.
  static absl::StatusOr<std::unique_ptr<LeasedClient>> Start(Session& session,
                                                             bool serves_nbd = false);
  ~LeasedClient() override;

  // Attaches a volume or snapshot, with a write lock if it is for writing.
  absl::StatusOr<embed::ClientServer::Volume> Open(const std::string& name, Rights rights);
  embed::ClientServer& server() { return *server_; }

 private:
  explicit LeasedClient(Session& session) : session_(session) {}
  // Failures reach the command as the results of its requests.
  bool Enabled(env::LogLevel) const override { return false; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}

  Session& session_;
  std::string socket_directory_;
  std::unique_ptr<embed::ClientServer> server_;
};

}  // namespace storpool::cli
