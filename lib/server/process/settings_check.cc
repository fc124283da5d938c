#include "lib/server/process/settings_check.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <iostream>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/socket_address.h"
#include "lib/server/process/program.h"

namespace storpool::server {
namespace {

// Tries another port, because the running daemon has this one.
absl::Status CheckCanListen(const std::string& address) {
  SP_ASSIGN_OR_RETURN(env::SocketAddress parsed, env::SocketAddress::Parse(address));
  if (parsed.is_unix()) return absl::OkStatus();
  static_assert(offsetof(sockaddr_in, sin_port) == offsetof(sockaddr_in6, sin6_port));
  reinterpret_cast<sockaddr_in*>(parsed.raw())->sin_port = 0;
  const env::Descriptor trial(socket(parsed.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (bind(trial.fd(), parsed.raw(), parsed.size_bytes) == 0 || errno != EADDRNOTAVAIL) {
    return absl::OkStatus();
  }
  return absl::UnavailableError(address + " is not an address of this machine");
}

}  // namespace

bool TakeCheckFlag(int& argc, char** argv) {
  const auto is_check = [](std::string_view word) { return word == "--check"; };
  const int before = argc;
  argc = static_cast<int>(std::remove_if(argv + 1, argv + argc, is_check) - argv);
  return argc != before;
}

int EndCheck(std::string_view program, const absl::Status& loaded,
             const std::vector<ListenAddress>& addresses) {
  if (!loaded.ok()) return StartFailed(program, loaded);
  absl::Status missing;
  for (const auto& [flag, address] : addresses) {
    const absl::Status status = address.empty() ? absl::OkStatus() : CheckCanListen(address);
    if (status.ok()) continue;
    const absl::Status named(status.code(), absl::StrCat("--", flag, ": ", status.message()));
    if (!absl::IsUnavailable(named)) return StartFailed(program, named);
    missing.Update(named);
  }
  if (!missing.ok()) {
    StartFailed(program, missing);
    return kAddressIsMissing;
  }
  std::cout << "The settings of " << program << " are valid.\n";
  return 0;
}

}  // namespace storpool::server
