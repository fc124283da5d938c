#include "lib/env/tls/identity.h"

#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/env/posix/host.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

using Number = Owned<BIGNUM, BN_clear_free>;

constexpr char kCurve[] = "prime256v1";  // the one that every client of TLS has
constexpr size_t kPointBytes = 65;       // uncompressed: a byte that says so, and two coordinates
constexpr char kAuthorityName[] = "storpool cluster";
constexpr char kListenerAuthorityName[] = "storpool cluster doors";
constexpr int64_t kGoodBeforeSeconds = int64_t{7} * 24 * 3600;
// No end, as X.509 has it (RFC 5280, 4.1.2.5).
constexpr char kFrom[] = "20200101000000Z";
constexpr char kUntil[] = "99991231235959Z";

// The private key of the authority: a number below the order of the curve, and not 0.
Number NumberOf(std::span<const uint8_t> secret, const EC_GROUP& curve) {
  const Digest digest = KeyedDigest(secret, "the authority of certificates");
  const Number drawn(BN_bin2bn(digest.data(), digest.size(), nullptr));
  const Number limit(BN_dup(EC_GROUP_get0_order(&curve)));
  Number number(BN_new());
  const Owned<BN_CTX, BN_CTX_free> context(BN_CTX_new());
  SP_CHECK(drawn && limit && number && context && BN_sub_word(limit.get(), 1) == 1 &&
           BN_mod(number.get(), drawn.get(), limit.get(), context.get()) == 1 &&
           BN_add_word(number.get(), 1) == 1);
  return number;
}

Key AuthorityKey(std::span<const uint8_t> secret) {
  const Owned<EC_GROUP, EC_GROUP_free> curve(EC_GROUP_new_by_curve_name(OBJ_sn2nid(kCurve)));
  SP_CHECK(curve != nullptr);
  const Number number = NumberOf(secret, *curve);
  const Owned<EC_POINT, EC_POINT_free> point(EC_POINT_new(curve.get()));
  std::array<uint8_t, kPointBytes> bytes;
  SP_CHECK(point != nullptr &&
           EC_POINT_mul(curve.get(), point.get(), number.get(), nullptr, nullptr, nullptr) == 1 &&
           EC_POINT_point2oct(curve.get(), point.get(), POINT_CONVERSION_UNCOMPRESSED, bytes.data(),
                              bytes.size(), nullptr) == bytes.size());
  const Owned<OSSL_PARAM_BLD, OSSL_PARAM_BLD_free> builder(OSSL_PARAM_BLD_new());
  SP_CHECK(builder != nullptr &&
           OSSL_PARAM_BLD_push_utf8_string(builder.get(), OSSL_PKEY_PARAM_GROUP_NAME, kCurve, 0) &&
           OSSL_PARAM_BLD_push_octet_string(builder.get(), OSSL_PKEY_PARAM_PUB_KEY, bytes.data(),
                                            bytes.size()) &&
           OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_PRIV_KEY, number.get()));
  const Owned<OSSL_PARAM, OSSL_PARAM_free> parameters(OSSL_PARAM_BLD_to_param(builder.get()));
  const Owned<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context(
      EVP_PKEY_CTX_new_from_name(nullptr, "EC", nullptr));
  EVP_PKEY* key = nullptr;
  SP_CHECK(parameters && context && EVP_PKEY_fromdata_init(context.get()) == 1 &&
           EVP_PKEY_fromdata(context.get(), &key, EVP_PKEY_KEYPAIR, parameters.get()) == 1);
  return Key(key);
}

void SetExtension(X509& certificate, X509& issuer, int id, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, &issuer, &certificate, nullptr, nullptr, 0);
  const Owned<X509_EXTENSION, X509_EXTENSION_free> extension(
      X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str()));
  SP_CHECK(extension != nullptr && X509_add_ext(&certificate, extension.get(), -1) == 1);
}

// Without extensions and signature. `issuer`: nullptr for one that signs itself.
Certificate Begin(const std::string& name, EVP_PKEY& key, const X509* issuer) {
  Certificate certificate(X509_new());
  const Number serial(BN_new());
  SP_CHECK(certificate && serial && X509_set_version(certificate.get(), X509_VERSION_3) == 1 &&
           BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
           BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate.get())) != nullptr &&
           ASN1_TIME_set_string_X509(X509_getm_notBefore(certificate.get()), kFrom) == 1 &&
           ASN1_TIME_set_string_X509(X509_getm_notAfter(certificate.get()), kUntil) == 1 &&
           X509_set_pubkey(certificate.get(), &key) == 1);
  X509_NAME* const subject = X509_get_subject_name(certificate.get());
  SP_CHECK(X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_UTF8,
                                      reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1,
                                      0) == 1);
  const X509_NAME* const by = issuer == nullptr ? subject : X509_get_subject_name(issuer);
  SP_CHECK(X509_set_issuer_name(certificate.get(), by) == 1);
  return certificate;
}

std::string TextOf(BIO& memory) {
  char* text = nullptr;
  const long size = BIO_get_mem_data(&memory, &text);
  return {text, static_cast<size_t>(size)};
}

std::string Pem(X509& certificate) {
  const Owned<BIO, BIO_free_all> memory(BIO_new(BIO_s_mem()));
  SP_CHECK(memory != nullptr && PEM_write_bio_X509(memory.get(), &certificate) == 1);
  return TextOf(*memory);
}

std::string Pem(EVP_PKEY& key) {
  const Owned<BIO, BIO_free_all> memory(BIO_new(BIO_s_mem()));
  SP_CHECK(memory != nullptr && PEM_write_bio_PrivateKey(memory.get(), &key, nullptr, nullptr, 0,
                                                         nullptr, nullptr) == 1);
  return TextOf(*memory);
}

// "IP:10.0.0.1,DNS:host1".
absl::StatusOr<std::string> AlternativeNames(const std::vector<std::string>& hosts) {
  std::string names;
  for (const std::string& host : hosts) {
    const bool is_address = IsIpAddress(host);
    if (!IsHost(host)) {
      return absl::InvalidArgumentError(
          absl::StrCat("\"", host, "\" is neither an address nor a host name"));
    }
    absl::StrAppend(&names, names.empty() ? "" : ",", is_address ? "IP:" : "DNS:", host);
  }
  return names;
}

struct Signer {
  Key key;
  Certificate certificate;
};

Certificate AuthorityCertificate(const std::string& name, EVP_PKEY& key, EVP_PKEY& signer) {
  Certificate authority = Begin(name, key, nullptr);
  SetExtension(*authority, *authority, NID_basic_constraints, "critical,CA:TRUE");
  SetExtension(*authority, *authority, NID_key_usage, "critical,keyCertSign");
  SetExtension(*authority, *authority, NID_subject_key_identifier, "hash");
  SP_CHECK(X509_sign(authority.get(), &signer, EVP_sha256()) > 0);
  return authority;
}

Signer SignerOf(std::span<const uint8_t> secret, const std::string& name) {
  Key key = AuthorityKey(secret);
  Certificate authority = AuthorityCertificate(name, *key, *key);
  return {std::move(key), std::move(authority)};
}

Signer SignerOfListeners(std::span<const uint8_t> secret) {
  return SignerOf(KeyedDigest(secret, "the doors"), kListenerAuthorityName);
}

// Without a lifetime it has no end.
absl::StatusOr<Identity> Sign(const Signer& signer, const ListenerSubject& subject,
                              const char* usage, int64_t now_seconds) {
  const absl::StatusOr<std::string> names = AlternativeNames(subject.hosts);
  if (!names.ok()) return names.status();
  X509& authority = *signer.certificate;
  const Key key(EVP_EC_gen(kCurve));
  SP_CHECK(key != nullptr);
  const Certificate certificate = Begin(subject.name.substr(0, ub_common_name), *key, &authority);
  if (subject.lifetime_seconds != 0) {
    SP_CHECK(ASN1_TIME_set(X509_getm_notBefore(certificate.get()),
                           now_seconds - kGoodBeforeSeconds) != nullptr &&
             ASN1_TIME_set(X509_getm_notAfter(certificate.get()),
                           now_seconds + subject.lifetime_seconds) != nullptr);
  }
  SetExtension(*certificate, authority, NID_basic_constraints, "critical,CA:FALSE");
  // Not critical: most versions of QEMU would then demand keyEncipherment, which RFC 8813 forbids
  // for elliptic-curve keys.
  SetExtension(*certificate, authority, NID_key_usage, "digitalSignature");
  SetExtension(*certificate, authority, NID_ext_key_usage, usage);
  SetExtension(*certificate, authority, NID_authority_key_identifier, "keyid");
  if (!names->empty()) SetExtension(*certificate, authority, NID_subject_alt_name, *names);
  SP_CHECK(X509_sign(certificate.get(), signer.key.get(), EVP_sha256()) > 0);
  return Identity{Pem(authority), Pem(*certificate), Pem(*key)};
}

}  // namespace

absl::StatusOr<Identity> MakeIdentity(std::span<const uint8_t> secret, const std::string& name,
                                      const std::vector<std::string>& hosts) {
  return Sign(SignerOf(secret, kAuthorityName), {name, hosts}, "serverAuth,clientAuth", 0);
}

absl::StatusOr<Identity> MakeListenerIdentity(std::span<const uint8_t> secret,
                                              const ListenerSubject& subject, int64_t now_seconds) {
  SP_CHECK(subject.lifetime_seconds > 0);
  if (subject.name.empty() || !std::ranges::all_of(subject.name, absl::ascii_isprint)) {
    return absl::InvalidArgumentError("a name in a certificate must be printable ASCII");
  }
  return Sign(SignerOfListeners(secret), subject,
              subject.hosts.empty() ? "clientAuth" : "serverAuth", now_seconds);
}

std::string ListenerAuthorityKey(std::span<const uint8_t> secret) {
  const Signer signer = SignerOfListeners(secret);
  const ASN1_BIT_STRING* point = X509_get0_pubkey_bitstr(signer.certificate.get());
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(point)),
          static_cast<size_t>(ASN1_STRING_length(point))};
}

absl::StatusOr<std::string> PinnedAuthority(const std::string& public_key) {
  // The signature on a trust anchor is never checked, so any key can make it.
  const Key signer(EVP_EC_gen(kCurve)), pinned(EVP_PKEY_new());
  SP_CHECK(signer && pinned && EVP_PKEY_copy_parameters(pinned.get(), signer.get()) == 1);
  const auto* point = reinterpret_cast<const unsigned char*>(public_key.data());
  if (public_key.size() != kPointBytes ||
      EVP_PKEY_set1_encoded_public_key(pinned.get(), point, public_key.size()) != 1) {
    ERR_clear_error();
    return absl::InvalidArgumentError("the pinned key of the CA is invalid");
  }
  return Pem(*AuthorityCertificate(kListenerAuthorityName, *pinned, *signer));
}

std::string ListenerAuthority(std::span<const uint8_t> secret) {
  return Pem(*SignerOfListeners(secret).certificate);
}

std::string ListenerAuthorities(const std::vector<ClusterKey>& keys) {
  std::string all;
  for (const ClusterKey& key : keys) all += ListenerAuthority(key.key);
  return all;
}

bool IsHost(const std::string& host) {
  const auto fits = [](char c) { return absl::ascii_isalnum(c) || c == '-' || c == '.'; };
  return IsIpAddress(host) || (!host.empty() && std::ranges::all_of(host, fits));
}

}  // namespace storpool::env
