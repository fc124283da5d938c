#include "lib/backup/repository/envelope.h"

#include <openssl/evp.h>
#include <zstd.h>

#include <array>
#include <cstdint>
#include <memory>

#include "absl/strings/str_cat.h"
#include "lib/base/big_endian.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/base/digest.h"

namespace storpool::backup {
namespace {

constexpr std::string_view kMagic = "SPBACKUP";
constexpr uint32_t kFormatVersion = 1;
constexpr size_t kVersionAt = 8, kPlainSizeAt = 12, kKeyIdAt = 16, kSaltAt = 24, kHeaderBytes = 48;
constexpr size_t kKeyIdBytes = kSaltAt - kKeyIdAt, kSaltBytes = kHeaderBytes - kSaltAt;
constexpr size_t kTagBytes = 16, kChecksumBytes = 4;
constexpr int kCompressionLevel = 1;
constexpr char kWrongKeyMark[] = "storpool.backup/wrongKey";

uint8_t* BytesAt(std::string& text, size_t at) {
  return reinterpret_cast<uint8_t*>(text.data()) + at;
}

std::string KeyIdOf(const std::string& key) {
  std::string id(kKeyIdBytes, '\0');
  if (!key.empty()) id = AsText(KeyedDigest(SecretKey(key), "backup key id")).substr(0, id.size());
  return id;
}

uint32_t ChecksumOf(const std::string& name, const std::string& stored) {
  return Crc32c(stored.data(), stored.size() - kChecksumBytes, Crc32c(name.data(), name.size()));
}

// AES-256-GCM in place, over `size` bytes after the header. The tag follows them. Each object has
// its own key, so the nonce is constant.
bool Crypt(bool encrypt, const std::string& name, const std::string& key, std::string& stored,
           size_t size) {
  const Digest object_key =
      KeyedDigest(SecretKey(key), "backup object " + stored.substr(0, kHeaderBytes) + name);
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner(EVP_CIPHER_CTX_new(),
                                                                              EVP_CIPHER_CTX_free);
  EVP_CIPHER_CTX* const context = owner.get();
  const std::array<uint8_t, 12> nonce = {};
  uint8_t* const body = BytesAt(stored, kHeaderBytes);
  uint8_t* const tag = body + size;
  int written = 0;
  return context != nullptr &&
         EVP_CipherInit_ex(context, EVP_aes_256_gcm(), nullptr, object_key.data(), nonce.data(),
                           encrypt ? 1 : 0) == 1 &&
         EVP_CipherUpdate(context, body, &written, body, static_cast<int>(size)) == 1 &&
         (encrypt || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, kTagBytes, tag) == 1) &&
         EVP_CipherFinal_ex(context, tag, &written) == 1 &&
         (!encrypt || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, kTagBytes, tag) == 1);
}

absl::Status CheckKey(const std::string& name, const std::string& stored, const std::string& key) {
  const std::string id = stored.substr(kKeyIdAt, kKeyIdBytes);
  if (id == KeyIdOf(key)) return absl::OkStatus();
  const char* why = " is encrypted with another key; use the key file that it was written with";
  if (key.empty()) why = " is encrypted; name its key file";
  if (id == KeyIdOf("")) why = " is not encrypted, but a key file is named; use another URL";
  absl::Status error = absl::PermissionDeniedError(absl::StrCat("object ", name, why));
  error.SetPayload(kWrongKeyMark, absl::Cord());
  return error;
}

}  // namespace

bool IsWrongKey(const absl::Status& status) { return status.GetPayload(kWrongKeyMark).has_value(); }

absl::StatusOr<std::string> Seal(const std::string& name, std::string_view plain,
                                 const std::string& key, env::Entropy& entropy) {
  if (plain.size() > kPlainBytesMax) {
    return absl::OutOfRangeError(absl::StrCat("object ", name, " exceeds the format's 64 MiB"));
  }
  const size_t bound = ZSTD_compressBound(plain.size());
  std::string stored(kHeaderBytes + bound + kTagBytes + kChecksumBytes, '\0');
  stored.replace(0, kMagic.size(), kMagic);
  StoreBig(BytesAt(stored, kVersionAt), kFormatVersion);
  StoreBig(BytesAt(stored, kPlainSizeAt), static_cast<uint32_t>(plain.size()));
  stored.replace(kKeyIdAt, kKeyIdBytes, KeyIdOf(key));
  const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> zstd(ZSTD_createCCtx(), ZSTD_freeCCtx);
  SP_CHECK(zstd != nullptr);
  ZSTD_CCtx_setParameter(zstd.get(), ZSTD_c_compressionLevel, kCompressionLevel);
  ZSTD_CCtx_setParameter(zstd.get(), ZSTD_c_checksumFlag, 1);
  size_t size =
      ZSTD_compress2(zstd.get(), BytesAt(stored, kHeaderBytes), bound, plain.data(), plain.size());
  if (ZSTD_isError(size)) {
    return absl::InternalError(absl::StrCat("cannot compress: ", ZSTD_getErrorName(size)));
  }
  if (!key.empty()) {
    entropy.Fill({BytesAt(stored, kSaltAt), kSaltBytes});
    if (!Crypt(/*encrypt=*/true, name, key, stored, size)) {
      return absl::InternalError("OpenSSL cannot encrypt with AES-256-GCM");
    }
    size += kTagBytes;
  }
  stored.resize(kHeaderBytes + size + kChecksumBytes);
  StoreBig(BytesAt(stored, kHeaderBytes + size), ChecksumOf(name, stored));
  return stored;
}

absl::StatusOr<std::string> Unseal(const std::string& name, std::string stored,
                                   const std::string& key) {
  const auto damaged = [&](const char* why) {
    return absl::DataLossError(absl::StrCat("object ", name, " is damaged: ", why));
  };
  if (stored.size() < kHeaderBytes + kChecksumBytes || !stored.starts_with(kMagic) ||
      LoadBig<uint32_t>(BytesAt(stored, stored.size() - kChecksumBytes)) !=
          ChecksumOf(name, stored)) {
    return damaged("its checksum is wrong");
  }
  if (const auto version = LoadBig<uint32_t>(BytesAt(stored, kVersionAt));
      version != kFormatVersion) {
    return absl::UnimplementedError(absl::StrCat("object ", name, " has format version ", version,
                                                 "; upgrade storpool_bridge"));
  }
  SP_RETURN_IF_ERROR(CheckKey(name, stored, key));
  size_t size = stored.size() - kHeaderBytes - kChecksumBytes;
  if (!key.empty()) {
    if (size < kTagBytes || !Crypt(/*encrypt=*/false, name, key, stored, size - kTagBytes)) {
      return damaged("it fails authentication");
    }
    size -= kTagBytes;
  }
  const auto plain_bytes = LoadBig<uint32_t>(BytesAt(stored, kPlainSizeAt));
  if (plain_bytes > kPlainBytesMax) return damaged("it is too large");
  std::string plain(plain_bytes, '\0');
  if (ZSTD_decompress(plain.data(), plain.size(), BytesAt(stored, kHeaderBytes), size) !=
      plain.size()) {
    return damaged("it cannot be decompressed");
  }
  return plain;
}

}  // namespace storpool::backup
