#include "lib/env/tls/openssl_objects.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <fstream>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"

namespace storpool::env {
namespace {

constexpr size_t kPemBytesMax = 1 << 20;
constexpr int kHostsShown = 12;
constexpr size_t kHostBytesShown = 64;

Owned<BIO, BIO_free_all> ReaderOf(std::string_view pem) {
  Owned<BIO, BIO_free_all> reader(BIO_new_mem_buf(
      pem.empty() ? "" : pem.data(), static_cast<int>(std::min(pem.size(), kPemBytesMax))));
  SP_CHECK(reader != nullptr);
  return reader;
}

int NoPassword(char*, int, int, void*) { return -1; }

std::string BytesOf(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<size_t>(ASN1_STRING_length(text))};
}

std::string HostIn(const GENERAL_NAME& name) {
  if (name.type == GEN_DNS) {
    return absl::CHexEscape(BytesOf(name.d.dNSName).substr(0, kHostBytesShown));
  }
  if (name.type != GEN_IPADD) return "";
  const std::string bytes = BytesOf(name.d.iPAddress);
  if (bytes.size() != sizeof(in_addr) && bytes.size() != sizeof(in6_addr)) return "";
  std::array<char, INET6_ADDRSTRLEN> text = {};
  inet_ntop(bytes.size() == sizeof(in_addr) ? AF_INET : AF_INET6, bytes.data(), text.data(),
            text.size());
  return text.data();
}

}  // namespace

void FreeCertificates(STACK_OF(X509) * certificates) { sk_X509_pop_free(certificates, X509_free); }

absl::StatusOr<std::string> ReadPemFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return absl::NotFoundError(path + " cannot be read");
  std::string text;
  std::array<char, 4096> piece;
  while (file && text.size() < kPemBytesMax) {
    file.read(piece.data(), piece.size());
    text.append(piece.data(), static_cast<size_t>(file.gcount()));
  }
  return text;
}

Certificates ReadCertificates(std::string_view pem) {
  const auto reader = ReaderOf(pem);
  Certificates all(sk_X509_new_null());
  SP_CHECK(all != nullptr);
  while (X509* const one = PEM_read_bio_X509(reader.get(), nullptr, NoPassword, nullptr)) {
    SP_CHECK(sk_X509_push(all.get(), one) > 0);
  }
  ERR_clear_error();  // The end of the text is one.
  return all;
}

Key ReadKey(std::string_view pem) {
  Key key(PEM_read_bio_PrivateKey(ReaderOf(pem).get(), nullptr, NoPassword, nullptr));
  ERR_clear_error();
  return key;
}

int64_t SecondsOf(const ASN1_TIME* time) {
  std::tm parts = {};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
}

std::string DateOf(int64_t seconds) {
  const std::time_t time = seconds;
  std::tm parts = {};
  gmtime_r(&time, &parts);
  std::array<char, 32> text = {};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M UTC", &parts)};
}

std::string OwnerOf(const X509& certificate) {
  std::array<char, ub_common_name + 1> name = {};
  X509_NAME_get_text_by_NID(X509_get_subject_name(&certificate), NID_commonName, name.data(),
                            name.size());
  return absl::CHexEscape(name.data());
}

std::string HostsOf(const X509& certificate) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> hosts;
  for (int i = 0; i < std::min(sk_GENERAL_NAME_num(names.get()), kHostsShown); ++i) {
    hosts.push_back(HostIn(*sk_GENERAL_NAME_value(names.get(), i)));
  }
  std::erase(hosts, "");
  return hosts.empty() ? OwnerOf(certificate) : absl::StrJoin(hosts, ", ");
}

}  // namespace storpool::env
