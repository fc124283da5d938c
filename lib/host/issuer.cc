#include "lib/host/issuer.h"

#include <chrono>
#include <thread>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/env/tls/identity.h"
#include "lib/host/network.h"
#include "lib/rpc/channel.h"
#include "lib/server/membership/port_probe.h"

namespace storpool::host {
namespace {

constexpr int64_t kLinkUpMs = 3000;
constexpr std::chrono::milliseconds kLinkPoll{500};

// That issues another of its kind.
std::string CommandFor(const JoinToken& token) {
  const std::string& host = token.claim().restriction().host();
  if (!host.empty()) return absl::StrCat("storpoolctl host ", host, " rekey");
  return absl::StrCat("storpoolctl cluster token",
                      token.claim().has_restriction() ? " restricted" : "");
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ReachableAddresses(const JoinToken& token) {
  std::vector<std::string> addresses = {token.addresses().begin(), token.addresses().end()};
  // On a machine that has just started, the link may not be up yet.
  const rpc::Deadline deadline = rpc::DeadlineIn(kLinkUpMs);
  std::vector<std::string> blocked = server::FindUnreachable(addresses);
  while (blocked.size() == addresses.size() && rpc::LeftUntil(deadline) > Duration()) {
    std::this_thread::sleep_for(kLinkPoll);
    blocked = server::FindUnreachable(addresses);
  }
  for (const std::string& address : blocked) std::erase(addresses, address);
  if (!addresses.empty()) return addresses;
  return absl::UnavailableError(absl::StrCat(BlockedError(blocked).message(),
                                             "; if metadata has moved, get a new token with '",
                                             CommandFor(token), "'"));
}

absl::StatusOr<std::unique_ptr<rpc::AdminClient>> ConnectToIssuer(
    const JoinToken& token, const std::vector<std::string>& addresses) {
  rpc::Key key;
  key.word = "join";  // any word selects TLS
  SP_ASSIGN_OR_RETURN(key.authority, env::PinnedAuthority(token.authority_key()));
  key.host = rpc::kHostForMembers;
  key.is_member = true;  // a new host's clock is often wrong
  if (absl::IsUnauthenticated(rpc::Dial(addresses.front(), Duration::Seconds(10), key).status())) {
    return absl::UnauthenticatedError(absl::StrCat(
        "the server at ", addresses.front(),
        " is not of the cluster that issued the token, or the secret was rotated since; run '",
        CommandFor(token), "' on a host of the cluster to join"));
  }
  return std::make_unique<rpc::AdminClient>(addresses, key);
}

}  // namespace storpool::host
