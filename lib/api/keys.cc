#include "lib/api/keys.h"

#include "absl/strings/escaping.h"
#include "lib/base/digest.h"

namespace storpool::api {
namespace {

constexpr size_t kDrawnBytes = 16;
constexpr size_t kSealBytes = 8;

std::string Hex(std::span<const uint8_t> bytes) {
  return absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

std::string Sealed(std::span<const uint8_t> secret_key, std::string_view unsealed) {
  const Digest seal = KeyedDigest(KeyedDigest(secret_key, "the seal of tokens"), unsealed);
  return std::string(unsealed) + Hex(std::span(seal).first(kSealBytes));
}

std::span<const uint8_t> BytesOf(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

}  // namespace

std::string MakeToken(std::span<const uint8_t> secret_key, std::string_view seed,
                      std::string_view prefix) {
  const Digest drawn = KeyedDigest(KeyedDigest(secret_key, "the text of tokens"), seed);
  return Sealed(secret_key, std::string(prefix) + Hex(std::span(drawn).first(kDrawnBytes)));
}

bool IsTokenOf(std::span<const uint8_t> secret_key, std::string_view text) {
  const size_t prefix =
      (text.starts_with(kProjectTokenPrefix) ? kProjectTokenPrefix : kTokenPrefix).size();
  return IsSameKey(text, Sealed(secret_key, text.substr(0, prefix + 2 * kDrawnBytes)));
}

std::string DigestOfToken(std::string_view token) {
  Sha256 digest;
  digest.Add(token);
  return std::string(AsText(digest.Finish()));
}

std::string MemberWord(std::span<const uint8_t> secret_key) {
  return kMemberWordPrefix + Hex(KeyedDigest(secret_key, "a member at the door of metadata"));
}

bool IsSameKey(std::string_view one, std::string_view other) {
  return EqualDigests(BytesOf(one), BytesOf(other));
}

}  // namespace storpool::api
