#include "lib/rpc/channel.h"

#include <grpcpp/channel.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/security/auth_context.h>
#include <grpcpp/security/credentials.h>

#include <chrono>
#include <ctime>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/host.h"
#include "lib/env/tls/certificate_check.h"

namespace storpool::rpc {
namespace {

namespace tls = grpc::experimental;

// In place of gRPC's own check, which says that a certificate is wrong but not how, and knows no
// mercy for dates.
class Verifier final : public tls::ExternalCertificateVerifier {
 public:
  Verifier(std::string address, Key key, std::shared_ptr<Verdict> verdict)
      : address_(std::move(address)), key_(std::move(key)), verdict_(std::move(verdict)) {}

  bool Verify(tls::TlsCustomVerificationCheckRequest* request, std::function<void(grpc::Status)>,
              grpc::Status* result) override {
    const grpc::string_ref shown = request->peer_cert_full_chain();
    const absl::Status checked = env::CheckCertificate(
        {shown.data(), shown.size()}, key_.CurrentAuthority(),
        key_.host.empty() ? env::HostOf(address_) : key_.host, std::time(nullptr));
    Verdict::Found found{true, checked.ok() || (key_.is_member && absl::IsOutOfRange(checked)), ""};
    if (!checked.ok()) {
      found.fault = absl::StrCat("metadata at ", address_, " ", checked.message(), WayOut(checked));
    }
    if (!found.taken) *result = {grpc::StatusCode::UNAUTHENTICATED, found.fault};
    verdict_->Set(std::move(found));
    return true;  // It is decided.
  }
  void Cancel(tls::TlsCustomVerificationCheckRequest*) override {}

 private:
  const char* WayOut(const absl::Status& fault) const {
    if (absl::IsOutOfRange(fault)) return "";
    if (!key_.host.empty() && key_.follow_authority) {
      return ": it belongs to another cluster, or this restricted host has missed a rotation; "
             "correct the metadata addresses, or join with the token of 'storpoolctl host NAME "
             "rekey'";
    }
    if (!key_.host.empty()) {
      return ": it belongs to another cluster, or the secret here is wrong; correct the metadata "
             "addresses, or copy the cluster file again";
    }
    if (absl::IsNotFound(fault)) {
      return ": connect by one of these names, or add the name (storpool_metadata --names)";
    }
    return ": correct its address, or set STORPOOL_AUTHORITY to the file of its CA";
  }

  const std::string address_;
  const Key key_;
  const std::shared_ptr<Verdict> verdict_;
};

// Chooses the word for each call: a member's depends on the server that gets it.
class WordPlugin final : public grpc::MetadataCredentialsPlugin {
 public:
  explicit WordPlugin(Key key) : key_(std::move(key)) {}

  bool IsBlocking() const override { return false; }
  grpc::Status GetMetadata(grpc::string_ref, grpc::string_ref, const grpc::AuthContext& server,
                           std::multimap<std::string, std::string>* headers) override {
    const std::vector<grpc::string_ref> shown = server.FindPropertyValues("x509_pem_cert");
    const grpc::string_ref pem = shown.empty() ? "" : shown.front();
    headers->emplace("authorization", "Bearer " + key_.WordFor({pem.data(), pem.size()}));
    return grpc::Status::OK;
  }

 private:
  const Key key_;
};

// A retirement closes all connections, so only a channel that reconnects outlives its word.
std::shared_ptr<grpc::CallCredentials> CallCredentialsOf(const Key& key, bool is_lasting) {
  const bool may_change = key.keyring == nullptr ? !key.token_path.empty()
                                                 : is_lasting || key.keyring->keys().also_accepted;
  if (!may_change) return grpc::AccessTokenCredentials(key.WordFor(""));
  return grpc::MetadataCredentialsFromPlugin(std::make_unique<WordPlugin>(key));
}

std::shared_ptr<grpc::ChannelCredentials> CredentialsOf(const std::string& address, const Key& key,
                                                        std::shared_ptr<Verdict> verdict,
                                                        bool is_lasting = false) {
  if (key.word.empty()) return grpc::InsecureChannelCredentials();
  tls::TlsChannelCredentialsOptions options;
  // Without any, gRPC would read all authorities of the system.
  options.set_certificate_provider(
      std::make_shared<tls::StaticDataCertificateProvider>(key.authority));
  options.watch_root_certs();
  options.set_verify_server_certs(false);
  options.set_check_call_host(false);
  options.set_certificate_verifier(
      tls::ExternalCertificateVerifier::Create<Verifier>(address, key, std::move(verdict)));
  return grpc::CompositeChannelCredentials(tls::TlsCredentials(options),
                                           CallCredentialsOf(key, is_lasting));
}

grpc::ChannelArguments ArgumentsOf(Duration connect_limit, Duration retry, const Key& key) {
  const int retry_ms = static_cast<int>(retry.millis());
  grpc::ChannelArguments arguments;
  // Nothing is remembered of earlier channels: gRPC's back-off would outlast a restart of metadata.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  // The time for a connection is the longer one of these two.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, static_cast<int>(connect_limit.millis()));
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, retry_ms);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, retry_ms);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);  // metadata is near; a proxy is for elsewhere
  arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);    // small messages; see GrpcServer
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 10000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 3000);
  arguments.SetMaxReceiveMessageSize(-1);
  if (!key.says.empty()) arguments.SetString(GRPC_ARG_SECONDARY_USER_AGENT_STRING, key.says);
  if (!key.host.empty()) arguments.SetSslTargetNameOverride(key.host);
  return arguments;
}

}  // namespace

void Verdict::Set(Found found) {
  const std::lock_guard lock(mutex_);
  found_ = std::move(found);
}

Verdict::Found Verdict::Get() const {
  const std::lock_guard lock(mutex_);
  return found_;
}

std::shared_ptr<grpc::Channel> MakeChannel(const std::string& address, Duration connect_limit,
                                           const Key& key, std::shared_ptr<Verdict> verdict) {
  return grpc::CreateCustomChannel(address, CredentialsOf(address, key, std::move(verdict)),
                                   ArgumentsOf(connect_limit, connect_limit, key));
}

std::shared_ptr<grpc::Channel> MakeLastingChannel(const std::string& address, Duration retry,
                                                  const Key& key,
                                                  std::shared_ptr<Verdict> verdict) {
  constexpr Duration kConnectLimit = Duration::Seconds(10);
  return grpc::CreateCustomChannel(
      address, CredentialsOf(address, key, std::move(verdict), /*is_lasting=*/true),
      ArgumentsOf(kConnectLimit, retry, key));
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dial(const std::string& address,
                                                    Duration connect_limit, const Key& key) {
  const auto verdict = std::make_shared<Verdict>();
  std::shared_ptr<grpc::Channel> channel = MakeChannel(address, connect_limit, key, verdict);
  const auto began = std::chrono::steady_clock::now();
  if (key.word.empty() || IsConnected(*channel, connect_limit)) return channel;
  const std::chrono::nanoseconds after = std::chrono::steady_clock::now() - began;
  if (TriesClear(key, *verdict, Duration::Nanos(after.count()), connect_limit)) {
    return MakeChannel(address, connect_limit);
  }
  const Verdict::Found found = verdict->Get();
  if (found.shown && !found.taken) return absl::UnauthenticatedError(found.fault);
  return absl::UnavailableError("no connection with TLS");
}

absl::StatusOr<std::shared_ptr<grpc::Channel>> Redialer::operator()(const std::string& address,
                                                                    Duration connect_limit,
                                                                    const Key& key) {
  constexpr std::chrono::milliseconds kIdleMax(250);
  const auto now = std::chrono::steady_clock::now();
  if (last_ == nullptr || address != address_ || key.word != word_ || now - used_ > kIdleMax ||
      last_->GetState(false) != GRPC_CHANNEL_READY) {
    auto dialed = Dial(address, connect_limit, key);
    if (!dialed.ok()) return dialed;
    last_ = *std::move(dialed);
    address_ = address;
    word_ = key.word;
  }
  used_ = now;
  return last_;
}

bool TriesClear(const Key& key, const Verdict& verdict, Duration after, Duration connect_limit) {
  return key.takes_clear && !verdict.Get().shown && after * 2 < connect_limit;
}

bool IsConnected(grpc::Channel& channel, Duration limit) {
  const auto deadline =
      std::chrono::system_clock::now() + std::chrono::milliseconds(limit.millis());
  for (;;) {
    const grpc_connectivity_state state = channel.GetState(true);
    if (state == GRPC_CHANNEL_READY) return true;
    if (state != GRPC_CHANNEL_IDLE && state != GRPC_CHANNEL_CONNECTING) return false;
    if (!channel.WaitForStateChange(state, deadline)) return false;
  }
}

}  // namespace storpool::rpc
