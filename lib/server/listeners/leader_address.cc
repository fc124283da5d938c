#include "lib/server/listeners/leader_address.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::server {
namespace {

constexpr char kComponent[] = "metadata";

}  // namespace

std::unique_ptr<env::FloatingAddress> MakeLeaderAddress(const env::InterfaceAddress& address,
                                                        env::Reactor& reactor,
                                                        env::ReplicatedLog& log, Daemon& daemon,
                                                        env::LogSink& sink) {
  env::FloatingAddress::Options options;
  options.address = address;
  options.when_current = [&log](absl::AnyInvocable<void()> then) {
    log.WhenCurrent(std::move(then));
  };
  options.on_failure = [&daemon](const absl::Status& why) {
    if (daemon.leader() == nullptr) return;
    daemon.leader()->AddAlarm(kComponent,
                              absl::StrCat("floating address: ", std::string(why.message())));
  };
  return std::make_unique<env::FloatingAddress>(reactor, sink, std::move(options));
}

bool IsAt(const std::string& listen, const env::InterfaceAddress& address) {
  const absl::StatusOr<env::SocketAddress> parsed = env::SocketAddress::Parse(listen);
  return parsed.ok() && parsed->ToString().starts_with(address.WithPort(""));
}

std::unique_ptr<http::Server> ServeAt(const env::InterfaceAddress& address, const std::string& http,
                                      http::ServerOptions options) {
  const bool is_everywhere =
      http.starts_with("[::]:") || (http.starts_with("0.0.0.0:") && address.family() == AF_INET);
  if (is_everywhere || IsAt(http, address)) return nullptr;
  options.listen = address.WithPort(http.substr(http.rfind(':') + 1));
  options.listen_ahead = true;
  env::LogSink& log = *options.log;
  auto server = http::Server::Start(std::move(options));
  if (!server.ok()) {
    log.Log(env::LogLevel::kError, kComponent, std::string(server.status().message()));
    return nullptr;
  }
  log.Log(env::LogLevel::kInfo, kComponent,
          absl::StrCat("the JSON API listens at ", (*server)->address(), ", too"));
  return *std::move(server);
}

}  // namespace storpool::server
