// The volumes of one client as iSCSI targets (docs/iscsi.md). Reactor thread only.
//
// Always holds: a target is named by its volume's global id, which no rename changes; nobody is
// told that there is none while it may yet come, for initiators would give it up.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/embed/client_server.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/sparing_log.h"
#include "lib/frontends/iscsi/server.h"

namespace storpool::embed {

class IscsiExports final : private iscsi::TargetDirectory {
 public:
  // All outlive it. Errors name the address or the file of accounts.
  static absl::StatusOr<std::unique_ptr<IscsiExports>> Start(const ClientServerOptions& options,
                                                             env::Reactor& reactor,
                                                             BufferPool& pool,
                                                             env::Network& network);

  iscsi::Server& server() { return server_; }

  // These are attached here, though some may not be offered yet.
  void Expect(const std::set<std::string>& global_ids) { expected_ = global_ids; }
  void Offer(const std::string& global_id, VolumeId volume, block::BlockDevice& device);
  // Nobody logs in to it any more.
  void Withdraw(const std::string& global_id) { offered_.erase(global_id); }

 private:
  IscsiExports(const ClientServerOptions& options, env::Reactor& reactor, BufferPool& pool,
               std::vector<iscsi::Account> accounts);
  absl::StatusOr<iscsi::Target> FindTarget(const std::string& name) override;
  std::vector<std::string> ListTargets() override;

  const ClientServerOptions& options_;
  env::PosixEntropy entropy_;
  env::SparingLog refusals_;
  std::optional<std::set<std::string>> expected_;  // none: metadata has not said yet
  std::map<std::string, iscsi::Target> offered_;   // by global id
  iscsi::Server server_;
};

}  // namespace storpool::embed
