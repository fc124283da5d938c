#include "lib/env/tls/certificate_check.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/host.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

bool IsFor(X509& certificate, const std::string& host) {
  return IsIpAddress(host)
             ? X509_check_ip_asc(&certificate, host.c_str(), 0) == 1
             : X509_check_host(&certificate, host.data(), host.size(), 0, nullptr) == 1;
}

absl::Status CheckDates(const X509& certificate, int64_t now_seconds) {
  const int64_t from = SecondsOf(X509_get0_notBefore(&certificate));
  const int64_t until = SecondsOf(X509_get0_notAfter(&certificate));
  if (from <= now_seconds && now_seconds <= until) return absl::OkStatus();
  return absl::OutOfRangeError(absl::StrCat(
      "presents a certificate that is valid from ", DateOf(from), " until ", DateOf(until),
      ", but the local date is ", DateOf(now_seconds), ": set the clocks of both machines",
      now_seconds > until ? ", or renew it" : ""));
}

}  // namespace

absl::Status CheckCertificate(std::string_view shown, std::string_view authorities,
                              const std::string& host, int64_t now_seconds) {
  const Certificates chain = ReadCertificates(shown);
  if (sk_X509_num(chain.get()) == 0) return absl::UnauthenticatedError("shows no certificate");
  X509& own = *sk_X509_value(chain.get(), 0);
  const Certificates trusted = ReadCertificates(authorities);
  const Owned<X509_STORE_CTX, X509_STORE_CTX_free> check(X509_STORE_CTX_new());
  SP_CHECK(check != nullptr && X509_STORE_CTX_init(check.get(), nullptr, &own, chain.get()) == 1 &&
           X509_STORE_CTX_set_default(check.get(), "ssl_server") == 1);
  X509_STORE_CTX_set0_trusted_stack(check.get(), trusted.get());
  X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME | X509_V_FLAG_PARTIAL_CHAIN);
  if (X509_verify_cert(check.get()) != 1) {
    ERR_clear_error();
    return absl::UnauthenticatedError(absl::StrCat(
        "presents a certificate of \"", OwnerOf(own), "\" that is not signed by the trusted CA (",
        X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get())), ")"));
  }
  if (!IsFor(own, host)) {
    return absl::NotFoundError(
        absl::StrCat("presents a certificate for ", HostsOf(own), ", not for ", host));
  }
  const STACK_OF(X509)* const used = X509_STORE_CTX_get0_chain(check.get());
  for (int i = 0; i < sk_X509_num(used); ++i) {
    SP_RETURN_IF_ERROR(CheckDates(*sk_X509_value(used, i), now_seconds));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> LoadAuthorities(const std::string& path) {
  absl::StatusOr<std::string> text = ReadPemFile(path);
  if (text.ok() && sk_X509_num(ReadCertificates(*text).get()) > 0) return text;
  return absl::InvalidArgumentError(
      absl::StrCat("the CA file ", path, text.ok() ? " has no certificate" : " cannot be read",
                   ": name a file in PEM form, as 'storpoolctl access authority' prints it"));
}

}  // namespace storpool::env
