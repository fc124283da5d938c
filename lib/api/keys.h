// The texts by which somebody gets in: tokens, and what members make of the cluster's secret.
//
// Always holds: none of them tells anything of the secret. A token carries the cluster's seal, so a
// listener knows one that was never made without asking; whether it still holds, only the state
// says.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace storpool::api {

// Scanners for leaked keys want a prefix. A listener that cannot ask metadata tells kinds by it.
inline constexpr std::string_view kTokenPrefix = "sptoken_";
inline constexpr std::string_view kProjectTokenPrefix = "spproject_";
inline constexpr std::string_view kHostTokenPrefix = "sphost_";  // It is random, without a seal.

// `seed` must be secret and unpredictable.
std::string MakeToken(std::span<const uint8_t> secret_key, std::string_view seed,
                      std::string_view prefix = kTokenPrefix);
bool IsTokenOf(std::span<const uint8_t> secret_key, std::string_view text);
// What is kept of it. A token is 128 random bits: nothing is gained by a hash that is slow.
std::string DigestOfToken(std::string_view token);

// What who has the cluster file says in place of a token.
inline constexpr char kMemberWordPrefix[] = "spmember_";
std::string MemberWord(std::span<const uint8_t> secret_key);

// Takes the same time wherever they differ.
bool IsSameKey(std::string_view one, std::string_view other);

}  // namespace storpool::api
