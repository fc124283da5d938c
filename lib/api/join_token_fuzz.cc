// Any bytes as a join token, and as its content: refused, or the same after a round trip.
#include <cstdint>
#include <string>

#include "lib/api/join_token.h"
#include "lib/base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace api = storpool::api;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  api::ParseJoinToken("spjoin_" + bytes).IgnoreError();
  storpool::JoinToken token;
  if (!token.ParseFromString(bytes)) return 0;
  SP_CHECK(!api::CheckJoinClaim("key", token.claim(), 0).ok());
  const auto parsed = api::ParseJoinToken(api::FormatJoinToken(token));
  SP_CHECK(!parsed.ok() || parsed->SerializeAsString() == token.SerializeAsString());
  return 0;
}
