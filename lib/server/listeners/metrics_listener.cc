#include "lib/server/listeners/metrics_listener.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "lib/api/keys.h"
#include "lib/base/check.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_clock.h"
#include "lib/env/posix/sparing_log.h"
#include "lib/env/tls/server_certificate.h"
#include "lib/http/monitoring.h"

namespace storpool::server {
namespace {

// Few come here, and each takes a little of the daemon's own thread.
constexpr uint32_t kMetricsConnectionsMax = 64;

struct MetricsRefusals {
  explicit MetricsRefusals(env::LogSink& to) : log(to, clock) {}
  env::PosixClock clock;
  env::SparingLog log;
};

}  // namespace

std::string MetricsAddress(const std::string& setting) {
  return std::string(absl::StripPrefix(absl::StripPrefix(setting, "https://"), "http://"));
}

absl::Status CheckMetrics(const std::string& setting, bool is_restricted) {
  if (!is_restricted || !setting.starts_with("https://")) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "--metrics: a restricted host cannot issue itself a certificate; use http://");
}

absl::StatusOr<std::unique_ptr<http::Server>> StartListener(MetricsListener listener) {
  if (listener.address.empty()) return nullptr;
  SP_RETURN_IF_ERROR(CheckMetrics(listener.address, listener.keyring->keys().host.client != 0));
  const auto refusals = std::make_shared<MetricsRefusals>(*listener.log);
  http::ServerOptions options;
  options.name = "--metrics";
  options.listen = MetricsAddress(listener.address);
  options.connections_max = kMetricsConnectionsMax;
  options.log = &refusals->log;
  if (listener.address.starts_with("https://")) {
    auto certificate = env::ServerCertificate::Make({.keyring = listener.keyring,
                                                     .name = "metrics",
                                                     .hosts = {env::HostOf(options.listen)},
                                                     .log = listener.log});
    if (!certificate.ok()) return certificate.status();
    options.certificate = *std::move(certificate);
  }
  options.admit =
      [refusals, admits = std::move(listener.admits),
       check = std::move(listener.check)](const http::Head& head) -> std::optional<http::Response> {
    const std::string token = http::TokenOf(head);
    if (admits(token)) {
      if (check) return check(head);
      if (head.method == http::Method::kGet) return std::nullopt;
      return http::PlainResponse(405, "this endpoint is read-only");
    }
    // A browser asks without one first.
    if (!token.empty()) {
      refusals->log.Log(
          env::LogLevel::kWarning, "access",
          absl::StrCat("refused metrics to ", head.from,
                       ": its token belongs to a project or to another cluster, or was deleted"));
    }
    return http::AskForToken();
  };
  options.handle = std::move(listener.handle);
  auto server = http::Server::Start(std::move(options));
  if (server.ok())
    listener.log->Log(env::LogLevel::kInfo, "metrics", "are at " + (*server)->address());
  return server;
}

bool MayRead(const std::optional<Readers>& readers, const Keyring& keyring,
             const std::string& token) {
  if (token.starts_with(api::kProjectTokenPrefix)) return false;
  if (!readers) return api::IsTokenOf(keyring.keys().used.key, token);
  return readers->anybody() ||
         std::ranges::count(readers->token_digests(), api::DigestOfToken(token)) > 0;
}

http::Response MetricsOrNotFound(const http::Head& head, const std::function<std::string()>& text) {
  return http::PathOf(head) == "/metrics"
             ? http::MetricsResponse(text())
             : http::PlainResponse(404, "only /metrics is served here");
}

}  // namespace storpool::server
