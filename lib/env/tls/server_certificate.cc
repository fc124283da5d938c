#include "lib/env/tls/server_certificate.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/host.h"
#include "lib/env/tls/identity.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

constexpr int64_t kDaySeconds = int64_t{24} * 3600;
constexpr int64_t kLifetimeSeconds = 30 * kDaySeconds;
constexpr int64_t kWarnBeforeSeconds = 14 * kDaySeconds;

std::vector<std::string> AllHosts(const ServerCertificate::Options& options) {
  std::vector<std::string> hosts = options.hosts;
  std::vector<std::string> more = AddressesHere();
  more.insert(more.begin(), {NameHere(), "localhost"});
  more.push_back(options.host_for_members);
  for (const std::string& host : more) {
    if (IsHost(host) && std::ranges::find(hosts, host) == hosts.end()) hosts.push_back(host);
  }
  return hosts;
}

}  // namespace

struct ServerCertificate::Pair {
  Pair(const std::string& certificates_pem, const std::string& key_pem)
      : signers(ReadCertificates(certificates_pem)),
        certificate(sk_X509_shift(signers.get())),
        key(ReadKey(key_pem)) {}

  int64_t until_seconds() const { return SecondsOf(X509_get0_notAfter(certificate.get())); }

  Certificates signers;  // between it and the authority
  Certificate certificate;
  Key key;
};

ServerCertificate::ServerCertificate(Options options) : options_(std::move(options)) {}
ServerCertificate::~ServerCertificate() = default;

absl::StatusOr<std::shared_ptr<ServerCertificate>> ServerCertificate::Make(Options options) {
  if (options.certificate_path.empty() != options.key_path.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("TLS needs a certificate and its key: there is only ",
                     options.certificate_path, options.key_path, "; give both, or neither"));
  }
  std::shared_ptr<ServerCertificate> made(new ServerCertificate(std::move(options)));
  SP_RETURN_IF_ERROR(made->Renew());
  made->ReadOwn();
  SP_RETURN_IF_ERROR(made->own_fault_);
  return made;
}

absl::Status ServerCertificate::Renew() {
  const int64_t now = std::time(nullptr);
  const bool had_one = of_cluster_ != nullptr;
  const ClusterKey key = options_.keyring->keys().used;
  if (had_one && key == made_of_ && now > made_seconds_ - kDaySeconds &&
      now < made_seconds_ + kLifetimeSeconds / 3) {
    return absl::OkStatus();
  }
  const absl::StatusOr<Identity> made =
      MakeListenerIdentity(key.key, {options_.name, AllHosts(options_), kLifetimeSeconds}, now);
  if (!made.ok()) return made.status();
  of_cluster_ = std::make_unique<Pair>(made->certificate, made->key);
  made_seconds_ = now;
  made_of_ = key;
  if (had_one) {
    options_.log->Log(LogLevel::kInfo, "tls",
                      "renewed its certificate, until " + DateOf(of_cluster_->until_seconds()));
  }
  return absl::OkStatus();
}

void ServerCertificate::ReadOwn() {
  const std::string& path = options_.certificate_path;
  if (path.empty()) return;
  const std::string certificates = ReadPemFile(path).value_or("");
  const std::string key = ReadPemFile(options_.key_path).value_or("");
  if (own_ != nullptr && own_text_ == certificates + key) return;
  own_text_ = certificates + key;
  auto pair = std::make_unique<Pair>(certificates, key);
  if (pair->certificate == nullptr) {
    own_fault_ =
        absl::InvalidArgumentError(path + " cannot be read, or is not a certificate (PEM)");
  } else if (pair->key == nullptr ||
             X509_check_private_key(pair->certificate.get(), pair->key.get()) != 1) {
    ERR_clear_error();
    own_fault_ = absl::InvalidArgumentError(absl::StrCat(
        options_.key_path, " cannot be read, has a password, or is not the key of ", path));
  } else {
    own_fault_ = absl::OkStatus();
    own_ = std::move(pair);
    options_.log->Log(
        LogLevel::kInfo, "tls",
        absl::StrCat("using ", path, ", valid until ", DateOf(own_->until_seconds())));
  }
}

void ServerCertificate::ShowBy(SSL_CTX* context) {
  const auto show = [](SSL* ssl, void* self) {
    return static_cast<ServerCertificate*>(self)->Show(ssl) ? 1 : 0;
  };
  SSL_CTX_set_cert_cb(context, show, this);
}

bool ServerCertificate::Show(SSL* ssl) {
  const std::lock_guard lock(mutex_);
  if (!Renew().ok()) return false;
  ReadOwn();
  const char* const asked = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
  const bool is_member = asked != nullptr && asked == options_.host_for_members;
  const Pair& pair = own_ == nullptr || is_member ? *of_cluster_ : *own_;
  return SSL_use_cert_and_key(ssl, pair.certificate.get(), pair.key.get(), pair.signers.get(), 1) ==
         1;
}

std::string ServerCertificate::Describe() {
  const std::lock_guard lock(mutex_);
  const Pair& pair = own_ == nullptr ? *of_cluster_ : *own_;
  return absl::StrCat("for ", HostsOf(*pair.certificate), ", valid until ",
                      DateOf(pair.until_seconds()));
}

std::string ServerCertificate::Warning() {
  const std::lock_guard lock(mutex_);
  if (own_ == nullptr) return "";
  ReadOwn();
  if (!own_fault_.ok()) {
    return absl::StrCat(own_fault_.message(), ": fix it before metadata restarts");
  }
  const int64_t left_seconds = own_->until_seconds() - std::time(nullptr);
  if (left_seconds > kWarnBeforeSeconds) return "";
  return absl::StrCat("the certificate ", options_.certificate_path,
                      left_seconds < 0 ? " expired on " : " expires on ",
                      DateOf(own_->until_seconds()), ": replace the file");
}

}  // namespace storpool::env
