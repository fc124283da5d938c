// The texts of logins, KEY=VALUE, and what both sides agree on by them (RFC 7143, 6 and 13). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "lib/frontends/iscsi/pdu.h"

namespace storpool::iscsi {

inline constexpr uint32_t kLoginSegmentBytes = 8192;
inline constexpr uint32_t kOwnSegmentBytes = 256 << 10;  // the most data of one message to us
inline constexpr size_t kTextBytesMax = 64 << 10;

using Keys = std::map<std::string, std::string>;

// kInvalidArgument: something is no pair, or comes twice.
absl::StatusOr<Keys> ParseKeys(std::string_view text);
void AddKey(std::string& text, std::string_view key, std::string_view value);
// Takes it out.
std::optional<std::string> TakeKey(Keys& keys, const std::string& key);

// Whether "a,b,c" has it.
bool IsOffered(const std::string& list, std::string_view value);
// Decimal, or hexadecimal behind 0x.
std::optional<uint32_t> ParseNumber(const std::string& value);

// As they are while nobody has said anything.
struct Terms {
  Digests digests;
  bool waits_for_ready = true;  // InitialR2T
  bool immediate_data = true;
  uint32_t segment_bytes = 8192;  // the most data of one message to the initiator
  uint32_t burst_bytes = 256 << 10;
  uint32_t first_burst_bytes = 64 << 10;
  uint32_t connections = 1;  // of the session, at most
};

// Our answer to an offer; empty if it wants none.
std::string Negotiate(const std::string& key, const std::string& offer, Terms& terms);

}  // namespace storpool::iscsi
