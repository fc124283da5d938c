// Join tokens: what `cluster create` and `cluster token` print, and `cluster join` takes.
//
// Invariant: a token is its expiry signed with the cluster secret. Metadata stores nothing, so a
// token works at every daemon, after a failover, and again after an interrupted join.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

JoinTokenRedeemRequest SignJoinClaim(
    std::string_view secret_key, int64_t expires_seconds,
    const JoinTokenRedeemRequest::Restriction* restriction = nullptr);
// kUnauthenticated if it is forged or has expired.
absl::Status CheckJoinClaim(std::string_view secret_key, const JoinTokenRedeemRequest& claim,
                            int64_t now_seconds);

std::string FormatJoinToken(const JoinToken& token);
// kInvalidArgument if the text is not a complete token.
absl::StatusOr<JoinToken> ParseJoinToken(const std::string& text);

}  // namespace storpool::api
