#include "lib/env/tls/identity.h"

#include <gtest/gtest.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>

#include "lib/base/digest.h"
#include "lib/env/tls/certificate_check.h"

namespace storpool::env {
namespace {

template <class T>
using Owned = std::unique_ptr<T, void (*)(T*)>;

Owned<X509> Parse(const std::string& pem) {
  const Owned<BIO> memory(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())),
                          [](BIO* bio) { BIO_free_all(bio); });
  return {PEM_read_bio_X509(memory.get(), nullptr, nullptr, nullptr), X509_free};
}

// What `verifier` finds wrong with the certificate of `other`, used for `purpose`.
std::string Verify(const Identity& verifier, const Identity& other, int purpose,
                   const std::string& address = "10.0.0.1") {
  const Owned<X509> authority = Parse(verifier.authority);
  const Owned<X509> certificate = Parse(other.certificate);
  const Owned<X509_STORE> store(X509_STORE_new(), X509_STORE_free);
  X509_STORE_add_cert(store.get(), authority.get());
  const Owned<X509_STORE_CTX> context(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  X509_STORE_CTX_init(context.get(), store.get(), certificate.get(), nullptr);
  X509_STORE_CTX_set_purpose(context.get(), purpose);
  X509_VERIFY_PARAM_set1_ip_asc(X509_STORE_CTX_get0_param(context.get()), address.c_str());
  if (X509_verify_cert(context.get()) == 1) return "";
  return X509_verify_cert_error_string(X509_STORE_CTX_get_error(context.get()));
}

Identity Make(const char* secret, const std::vector<std::string>& hosts) {
  absl::StatusOr<Identity> made = MakeIdentity(SecretKey(secret), "some machine", hosts);
  EXPECT_TRUE(made.ok()) << made.status();
  return *made;
}

TEST(IdentityTest, WhoHasTheSecretIsTrustedByAllThatHaveIt) {
  const Identity here = Make("ours", {"10.0.0.1", "host1", "fe80::1"});
  const Identity there = Make("ours", {"10.0.0.2"});
  const Identity stranger = Make("theirs", {"10.0.0.1"});
  EXPECT_NE(here.authority, there.authority);  // each has signed it by itself
  for (const int purpose : {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT}) {
    EXPECT_EQ(Verify(there, here, purpose), "");
    EXPECT_EQ(Verify(there, here, purpose, "fe80::1"), "");
    EXPECT_EQ(Verify(there, here, purpose, "10.0.0.2"), "IP address mismatch");
    EXPECT_NE(Verify(stranger, here, purpose), "");
    EXPECT_NE(Verify(here, stranger, purpose), "");
  }
}

TEST(IdentityTest, AHostThatIsNoneIsNamed) {
  const auto made = MakeIdentity(SecretKey("ours"), "machine", {"10.0.0.1", "a,DNS:b"});
  EXPECT_TRUE(absl::IsInvalidArgument(made.status()));
  EXPECT_NE(made.status().message().find("\"a,DNS:b\""), std::string::npos) << made.status();
}

TEST(ListenerIdentity, IsGoodForItsHostsAndItsTimeOnly) {
  constexpr int64_t kNow = 1'800'000'000, kDay = 86400;
  const Digest ours = SecretKey("ours");
  const std::string authority = ListenerAuthority(ours);
  const std::string shown =
      MakeListenerIdentity(ours, {"x", {"a", "::1"}, kDay}, kNow)->certificate;
  EXPECT_TRUE(CheckCertificate(shown, authority, "a", kNow - 7 * kDay).ok());
  EXPECT_TRUE(CheckCertificate(shown, authority, "::1", kNow + kDay).ok());
  EXPECT_TRUE(absl::IsOutOfRange(CheckCertificate(shown, authority, "a", kNow + kDay + 1)));
  // Members forgive dates, so these must not hide anything worse.
  EXPECT_EQ(CheckCertificate(shown, authority, "b", 0),
            absl::NotFoundError("presents a certificate for a, ::1, not for b"));
  const std::string theirs = ListenerAuthority(SecretKey("theirs"));
  EXPECT_TRUE(absl::IsUnauthenticated(CheckCertificate(shown + authority, theirs, "a", 0)));
  EXPECT_TRUE(absl::IsUnauthenticated(CheckCertificate("", authority, "a", kNow)));
}

TEST(ListenerIdentity, OfAGuestMakesNoServerAndOpensNoEtcd) {
  constexpr int64_t kNow = 1'800'000'000;
  const Digest ours = SecretKey("ours");
  const std::string guest = MakeListenerIdentity(ours, {"a", {}, 60}, kNow)->certificate;
  EXPECT_TRUE(absl::IsUnauthenticated(CheckCertificate(guest, ListenerAuthority(ours), "a", kNow)));
  const std::string listener = MakeListenerIdentity(ours, {"a", {"a"}, 60}, kNow)->certificate;
  const std::string of_etcd = MakeIdentity(ours, "a", {"a"})->authority;
  EXPECT_TRUE(absl::IsUnauthenticated(CheckCertificate(listener, of_etcd, "a", kNow)));
}

}  // namespace
}  // namespace storpool::env
