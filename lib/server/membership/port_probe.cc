#include "lib/server/membership/port_probe.h"

#include <algorithm>
#include <list>
#include <memory>
#include <optional>

#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::server {
namespace {

constexpr Duration kProbeTime = Duration::Seconds(4);  // enough for two lost SYNs

struct ConnectAttempt final : env::StreamHandler {
  void OnConnected() override { connected = true; }
  void OnBytes(std::span<const uint8_t>) override {}
  void OnClosed(const absl::Status&) override { connected = connected.value_or(false); }

  std::string address;
  std::optional<bool> connected;
  std::unique_ptr<env::Stream> stream;
};

}  // namespace

std::vector<std::string> FindUnreachable(const std::vector<std::string>& addresses) {
  env::PosixReactor reactor;
  env::PosixNetwork network(reactor);
  std::list<ConnectAttempt> attempts;
  for (const std::string& address : addresses) {
    if (!env::IsIpAddress(env::HostOf(address))) continue;
    ConnectAttempt& attempt = attempts.emplace_back();
    attempt.address = address;
    attempt.stream = network.Connect(address, &attempt);
  }
  const auto has_ended = [](const ConnectAttempt& one) { return one.connected.has_value(); };
  reactor.RunUntil([&] { return std::ranges::all_of(attempts, has_ended); }, kProbeTime);
  std::vector<std::string> unreachable;
  for (const ConnectAttempt& attempt : attempts) {
    if (attempt.connected != true) unreachable.push_back(attempt.address);
  }
  return unreachable;
}

}  // namespace storpool::server
