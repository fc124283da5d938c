#include "lib/api/join_token.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"
#include "lib/api/keys.h"
#include "lib/base/digest.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

constexpr char kPrefix[] = "spjoin_";
constexpr size_t kSignatureBytes = 16;
constexpr size_t kChecksumBytes = 3;  // tells a copying mistake from a foreign token
constexpr size_t kTextBytesMax = 4096;

std::string ChecksumOf(const std::string& content) {
  return DigestOfToken(content).substr(0, kChecksumBytes);
}

}  // namespace

JoinTokenRedeemRequest SignJoinClaim(std::string_view secret_key, int64_t expires_seconds,
                                     const JoinTokenRedeemRequest::Restriction* restriction) {
  const Digest key = KeyedDigest(
      {reinterpret_cast<const uint8_t*>(secret_key.data()), secret_key.size()}, "join tokens");
  JoinTokenRedeemRequest claim;
  claim.set_expires_seconds(expires_seconds);
  std::string text = absl::StrCat(expires_seconds);
  if (restriction != nullptr) {
    *claim.mutable_restriction() = *restriction;
    if (restriction->project_id() != 0) absl::StrAppend(&text, " of ", restriction->project_id());
    absl::StrAppend(&text, " restricted ", restriction->issued_version(), " ",
                    restriction->project().size(), " ", restriction->project(),
                    restriction->host());
  }
  claim.set_signature(KeyedDigest(key, text).data(), kSignatureBytes);
  return claim;
}

absl::Status CheckJoinClaim(std::string_view secret_key, const JoinTokenRedeemRequest& claim,
                            int64_t now_seconds) {
  const auto refuse = [](const std::string& why) {
    return remedy::Advise(absl::UnauthenticatedError(why),
                          "run '{command}' on a host of the cluster",
                          {"storpoolctl cluster token"});
  };
  const int64_t expires = claim.expires_seconds();
  const auto* restriction = claim.has_restriction() ? &claim.restriction() : nullptr;
  if (!IsSameKey(claim.signature(), SignJoinClaim(secret_key, expires, restriction).signature())) {
    return refuse("this cluster did not issue the join token");
  }
  if (now_seconds < expires) return absl::OkStatus();
  return refuse(absl::StrCat("the join token expired at ",
                             absl::FormatCivilTime(absl::CivilSecond(1970) + expires), "Z"));
}

std::string FormatJoinToken(const JoinToken& token) {
  const std::string content = token.SerializeAsString();
  return kPrefix + absl::WebSafeBase64Escape(content + ChecksumOf(content));
}

absl::StatusOr<JoinToken> ParseJoinToken(const std::string& text) {
  absl::string_view encoded = absl::StripAsciiWhitespace(text);
  std::string bytes;
  if (encoded.size() <= kTextBytesMax && absl::ConsumePrefix(&encoded, kPrefix) &&
      absl::WebSafeBase64Unescape(encoded, &bytes) && bytes.size() > kChecksumBytes) {
    const std::string content = bytes.substr(0, bytes.size() - kChecksumBytes);
    JoinToken token;
    if (bytes.ends_with(ChecksumOf(content)) && token.ParseFromString(content) &&
        !token.addresses().empty()) {
      return token;
    }
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the join token is invalid or incomplete; copy the whole word that begins with ",
                   kPrefix, " from the output of 'storpoolctl cluster token'"));
}

}  // namespace storpool::api
