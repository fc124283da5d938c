#include "lib/embed/metadata_listeners.h"

#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/keys.h"
#include "lib/api/unanswered.h"
#include "lib/base/check.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/tls/identity.h"
#include "lib/http/monitoring.h"
#include "lib/rpc/admin_client.h"
#include "lib/rpc/key.h"
#include "lib/server/config/token_file.h"
#include "lib/server/listeners/metrics_listener.h"
#include "lib/server/listeners/own_report.h"

namespace storpool::embed {
namespace {

constexpr int64_t kAuditReadMs = 3000;

absl::Status ReadAuditPage(const server::AuditFile& file, const AuditListRequest& request,
                           AuditListAnswer& answer) {
  absl::StatusOr<server::AuditFile::Page> page = file.Read(request.page());
  if (!page.ok()) return page.status();
  for (std::string& line : page->lines) answer.add_lines(std::move(line));
  answer.set_next_page(page->next);
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<env::ServerCertificate>> CertificateFor(
    const MetadataServerOptions& options, const std::optional<env::InterfaceAddress>& floating,
    std::shared_ptr<const Keyring> keyring, const std::string& cluster_name) {
  std::vector<std::string> hosts = options.names;
  if (floating.has_value()) hosts.push_back(env::HostOf(floating->WithPort("")));
  for (const std::string& address : {options.listen, options.http}) {
    const std::string host = env::HostOf(address);
    if (env::IsHost(host) && (hosts.empty() || hosts.back() != host)) hosts.push_back(host);
  }
  return env::ServerCertificate::Make({.keyring = std::move(keyring),
                                       .name = "metadata of " + cluster_name,
                                       .hosts = std::move(hosts),
                                       .certificate_path = options.certificate,
                                       .key_path = options.key,
                                       .host_for_members = rpc::kHostForMembers,
                                       .log = options.log});
}

http::ServerOptions TlsOfJsonApi(const MetadataServerOptions& options,
                                 std::shared_ptr<env::ServerCertificate> of_grpc) {
  http::ServerOptions tls;
  if (options.http_certificate == "cluster" && options.http_key.empty()) {
    tls.certificate = std::move(of_grpc);
  } else {
    tls.certificate_file = options.http_certificate;
    tls.key_file = options.http_key;
  }
  return tls;
}

}  // namespace

absl::Status MetadataListeners::CheckTls(const MetadataServerOptions& options,
                                         const std::optional<env::InterfaceAddress>& floating) {
  const auto certificate =
      CertificateFor(options, floating, std::make_shared<FixedKeyring>(Digest()), "any cluster");
  if (!certificate.ok() || options.http.empty()) return certificate.status();
  return http::Server::CheckTls(TlsOfJsonApi(options, *certificate));
}

MetadataListeners::MetadataListeners(const MetadataServerOptions& options, const MetadataKeys& keys,
                                     server::ReactorThread& thread, server::Daemon& daemon)
    : options_(options),
      keys_(keys),
      thread_(thread),
      daemon_(daemon),
      refusals_(*options.log, thread.reactor().clock()),
      audit_(options.folder, *options.log),
      guarded_(
          daemon.commands(),
          [&daemon]() -> const metadata::Records& { return daemon.state().records(); },
          api::Audit(thread.reactor().clock(),
                     [this](std::string_view line) { audit_.Write(line); }),
          std::bind_front(ReadAuditPage, std::cref(audit_)), refusals_),
      authenticator_({keys.keyring(), std::bind_front(&MetadataKeys::IsSealed, &keys), keys.uuid(),
                      keys.path()}),
      control_(
          thread.reactor(), daemon.peer_router(),
          {authenticator_, [&daemon] { return daemon.state().cluster().locked(); }, refusals_}),
      admin_(
          thread.reactor(), guarded_, authenticator_,
          std::bind_front(&api::GuardedCommands::Screen, &guarded_),
          [&daemon] { return daemon.addresses(); }, [&daemon] { return daemon.MayBeDeposed(); }),
      backups_(thread.reactor(), guarded_, authenticator_,
               std::bind_front(&api::GuardedCommands::Screen, &guarded_)) {
  guarded_.set_own_report([log = options.log] { return server::OwnReport(*log); });
}

absl::Status MetadataListeners::MakeCertificate(
    const std::optional<env::InterfaceAddress>& floating) {
  auto made = CertificateFor(options_, floating, keys_.keyring(), keys_.name());
  if (made.ok()) certificate_ = *made;
  return made.status();
}

bool MetadataListeners::IsLetIn(const metadata::Visitor& visitor) {
  bool is = false;
  thread_.Run([&] {
    is =
        api::StandingOf(visitor, daemon_.state().records(), thread_.reactor().clock().WallSeconds())
            .ok();
  });
  return is;
}

absl::Status MetadataListeners::Open(const std::optional<env::InterfaceAddress>& floating) {
  auto server = server::GrpcServer::Start(
      {.address = options_.listen,
       .services = {&control_, &admin_, &backups_},
       .certificate = certificate_,
       .authenticator = &authenticator_,
       .may_reflect = [this](const metadata::Visitor& visitor) { return IsLetIn(visitor); },
       .refusals = &refusals_});
  if (!server.ok()) return server.status();
  grpc_ = *std::move(server);
  // The address may hold port 0: the daemon is told the real one when it is known.
  thread_.Run([this] {
    daemon_.set_address(grpc_->address());
    open_grpc_ = grpc_.get();
  });
  SP_RETURN_IF_ERROR(OpenMetrics());
  return options_.http.empty() ? absl::OkStatus() : OpenHttp(floating);
}

metadata::Visitor MetadataListeners::VisitorWith(const std::string& token) const {
  metadata::Visitor visitor;
  if (!keys_.IsSealed(token)) return visitor;
  visitor.set_key(metadata::Visitor::TOKEN);
  visitor.set_token_digest(api::DigestOfToken(token));
  return visitor;
}

void MetadataListeners::ReadAuditAt(const std::string& address, const AuditListRequest& request,
                                    api::Done<AuditListAnswer> done) {
  if (audit_reader_ == nullptr) return done(api::NoLeader());
  audit_reader_->reactor().Post([this, address, request, done = std::move(done)]() mutable {
    if (done.caller().gone()) return;
    rpc::AdminClient daemon({address}, rpc::Key::OfMember(keys_.keyring()));
    done(daemon.Ask(request, kAuditReadMs));
  });
}

absl::Status MetadataListeners::OpenMetrics() {
  if (options_.metrics.empty()) return absl::OkStatus();
  thread_.Run([this] {
    audit_reader_ = std::make_unique<server::ReactorThread>("audit reader");
    dashboard_ = std::make_unique<dashboard::Dashboard>(
        thread_.reactor(), guarded_, daemon_.commands(),
        std::bind_front(&MetadataListeners::ReadAuditAt, this));
  });
  const auto handle = [this](const http::Request& request, http::Reply reply) {
    const std::string token = http::TokenOf(request.head);
    if (token.starts_with(api::kProjectTokenPrefix) && http::PathOf(request.head) == "/metrics") {
      return reply([] { return http::AskForToken(); });  // They show the whole cluster.
    }
    auto visitor = std::make_shared<metadata::Visitor>(VisitorWith(token));
    visitor->set_from(request.head.from);
    visitor->set_says("dashboard");
    dashboard_->Serve(request, metadata::Caller(request.caller).As(std::move(visitor)),
                      std::move(reply));
  };
  const auto admits = [this](const std::string& token) { return IsLetIn(VisitorWith(token)); };
  auto server = server::StartListener(
      {options_.metrics, keys_.keyring(), options_.log, admits, handle, dashboard::CheckHead});
  if (!server.ok()) return server.status();
  metrics_ = *std::move(server);
  return absl::OkStatus();
}

absl::Status MetadataListeners::OpenHttp(const std::optional<env::InterfaceAddress>& floating) {
  env::PosixEntropy entropy;
  absl::StatusOr<std::string> token = server::TakeToken(options_.folder, entropy);
  if (!token.ok()) return token.status();
  json_api_ = std::make_unique<http::JsonApi>(
      thread_.reactor(), guarded_,
      http::JsonApi::Identity{*std::move(token), keys_.name(),
                              std::bind_front(&MetadataKeys::IsSealed, &keys_)});
  http::ServerOptions options = TlsOfJsonApi(options_, certificate_);
  options.listen = options_.http;
  options.listen_ahead = floating.has_value() && server::IsAt(options_.http, *floating);
  options.admit = [this](const http::Head& head) {
    std::optional<http::Response> refusal = json_api_->Admit(head);
    if (refusal.has_value() && refusal->status == 401) {
      refusals_.Log(env::LogLevel::kWarning, "access",
                    absl::StrCat("refused a call of the JSON API from ", head.from,
                                 ": it has no token of this cluster; see its SP_AUTH_TOKEN"));
    }
    return refusal;
  };
  options.handle = [this](http::Request request, http::Reply reply) {
    json_api_->Handle(std::move(request), std::move(reply));
  };
  options.log = &refusals_;
  auto server = http::Server::Start(options);
  if (!server.ok()) return server.status();
  http_ = *std::move(server);
  if (floating.has_value())
    floating_http_ = server::ServeAt(*floating, http_->address(), std::move(options));
  return absl::OkStatus();
}

void MetadataListeners::CloseConnections() {
  if (open_grpc_ != nullptr) open_grpc_->CloseConnections();
}

void MetadataListeners::Shut() {
  metrics_.reset();
  std::unique_ptr<server::ReactorThread>
      audit_reader;  // Its end may wait for this daemon's answer.
  thread_.Run([&] {
    open_grpc_ = nullptr;
    audit_reader = std::move(audit_reader_);
    if (dashboard_ != nullptr) dashboard_->StopRecording();
  });
  audit_reader.reset();
  floating_http_.reset();
  http_.reset();
  grpc_.reset();
}

std::vector<std::string> MetadataListeners::Warnings() const {
  std::vector<std::string> warnings;
  if (std::string own = certificate_->Warning(); !own.empty()) warnings.push_back(std::move(own));
  return warnings;
}

}  // namespace storpool::embed
