// The steps of ClientServer::Start that can refuse its options and open nothing.
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/client_credentials.h"
#include "lib/embed/client_reactors.h"
#include "lib/embed/iscsi_exports.h"
#include "lib/embed/option_checks.h"
#include "lib/frontends/kernel/choice.h"
#include "lib/server/listeners/host_link.h"
#include "lib/server/process/polling_setting.h"
#include "lib/server/process/reactor_count.h"

namespace storpool::embed {

absl::Status CheckOptions(ClientServerOptions options) {
  options.state_folder = options.cluster.path = "";  // A keyring writes to both.
  SP_RETURN_IF_ERROR(CountClientReactors(options, server::AllowedCores()).status());
  SP_RETURN_IF_ERROR(server::ParsePolling(options.poll).status());
  SP_ASSIGN_OR_RETURN(const ClientCredentials credentials, ClientCredentials::Of(options));
  SP_RETURN_IF_ERROR(kernel::WishFor(options.devices).status());
  if (!options.iscsi_chap.empty()) {
    SP_RETURN_IF_ERROR(IscsiExports::LoadAccounts(options.iscsi_chap).status());
  }
  if (!options.nbd.empty() && !options.nbd_tls.empty()) {
    SP_RETURN_IF_ERROR(credentials.ForNbd(options).status());
  }
  return server::NameOfHost(options.host).status();
}

}  // namespace storpool::embed
