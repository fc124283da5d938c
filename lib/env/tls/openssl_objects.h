// Objects of OpenSSL that are freed with their owners, and certificates as people read them. For
// the files of this folder only.
#pragma once

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace storpool::env {

template <auto free>
struct Freed {
  template <class T>
  void operator()(T* what) const {
    free(what);
  }
};
template <class T, auto free>
using Owned = std::unique_ptr<T, Freed<free>>;

void FreeCertificates(STACK_OF(X509) * certificates);

using Key = Owned<EVP_PKEY, EVP_PKEY_free>;
using Certificate = Owned<X509, X509_free>;
using Certificates = Owned<STACK_OF(X509), FreeCertificates>;

// The beginning of a file, as much as one in PEM form may have. kNotFound names it.
absl::StatusOr<std::string> ReadPemFile(const std::string& path);
// All that a text in PEM form has, in order; maybe none.
Certificates ReadCertificates(std::string_view pem);
// nullptr if it has none, or one with a password.
Key ReadKey(std::string_view pem);

// Since 1970.
int64_t SecondsOf(const ASN1_TIME* time);
// "2026-03-01 12:00 UTC".
std::string DateOf(int64_t seconds);
// Whose it is, in printable letters.
std::string OwnerOf(const X509& certificate);
// "host1, 10.0.0.1": by which its owner may be reached.
std::string HostsOf(const X509& certificate);

}  // namespace storpool::env
