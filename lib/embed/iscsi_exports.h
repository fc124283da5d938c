// The iSCSI of one client (docs/integrations/iscsi.md), wired to this machine. Reactor thread only.
#pragma once

#include <memory>
#include <vector>

#include "lib/embed/client_server.h"
#include "lib/env/address/linux_addresses.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/posix/sparing_log.h"
#include "lib/frontends/iscsi/controller/controller.h"

namespace storpool::embed {

class IscsiExports {
 public:
  // The references outlive it. Errors name the address or the file of accounts.
  static absl::StatusOr<std::unique_ptr<IscsiExports>> Start(const ClientServerOptions& options,
                                                             env::PosixReactor& reactor,
                                                             env::Network& network,
                                                             controller::Send send);

  // Of options.iscsi_chap.
  static absl::StatusOr<std::vector<iscsi::Account>> LoadAccounts(const std::string& path);

  controller::Controller& controller() { return controller_; }

 private:
  IscsiExports(const ClientServerOptions& options, env::PosixReactor& reactor,
               env::Network& network, controller::Send send,
               controller::AttachedTargets::ReadAccounts accounts);

  env::PosixEntropy entropy_;
  env::SparingLog refusals_;
  env::LinuxAddresses addresses_;
  controller::Controller controller_;
};

}  // namespace storpool::embed
