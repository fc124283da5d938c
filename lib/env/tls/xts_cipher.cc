#include "lib/env/tls/xts_cipher.h"

#include <openssl/evp.h>

#include "lib/base/check.h"
#include "lib/env/tls/openssl_objects.h"

namespace storpool::env {
namespace {

class XtsCipher final : public SectorCipher {
 public:
  explicit XtsCipher(const XtsKey& key) : encrypt_(Keyed(key, 1)), decrypt_(Keyed(key, 0)) {}

  void Encrypt(uint64_t first_unit, std::span<const uint8_t> from, uint8_t* to) override {
    Run(*encrypt_, first_unit, from, to);
  }
  void Decrypt(uint64_t first_unit, std::span<const uint8_t> from, uint8_t* to) override {
    Run(*decrypt_, first_unit, from, to);
  }

 private:
  using CipherContext = Owned<EVP_CIPHER_CTX, EVP_CIPHER_CTX_free>;

  static CipherContext Keyed(const XtsKey& key, int encrypts) {
    CipherContext context(EVP_CIPHER_CTX_new());
    SP_CHECK(context != nullptr && EVP_CipherInit_ex2(context.get(), EVP_aes_256_xts(), key.data(),
                                                      nullptr, encrypts, nullptr) == 1);
    return context;
  }

  static void Run(EVP_CIPHER_CTX& context, uint64_t unit, std::span<const uint8_t> from,
                  uint8_t* to) {
    SP_CHECK(from.size() % kUnitBytes == 0);
    for (size_t at = 0; at < from.size(); at += kUnitBytes, ++unit) {
      std::array<uint8_t, 16> tweak = {};
      for (size_t i = 0; i < sizeof unit; ++i) tweak[i] = static_cast<uint8_t>(unit >> (8 * i));
      int done = 0;
      SP_CHECK(EVP_CipherInit_ex2(&context, nullptr, nullptr, tweak.data(), -1, nullptr) == 1 &&
               EVP_CipherUpdate(&context, to + at, &done, from.data() + at, kUnitBytes) == 1);
    }
  }

  const CipherContext encrypt_, decrypt_;
};

}  // namespace

std::unique_ptr<SectorCipher> MakeXtsCipher(const XtsKey& key) {
  return std::make_unique<XtsCipher>(key);
}

}  // namespace storpool::env
