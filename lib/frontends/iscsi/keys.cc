#include "lib/frontends/iscsi/keys.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/frontends/scsi/command.h"

namespace storpool::iscsi {
namespace {

constexpr size_t kKeyBytesMax = 63;
constexpr uint32_t kLengthBytesMin = 512, kLengthBytesMax = (1 << 24) - 1;
constexpr uint32_t kSessionConnectionsMax = 8;
constexpr char kRejected[] = "Reject";

// Whatever is offered, the rule of the key makes this the result.
constexpr std::pair<std::string_view, std::string_view> kSettled[] = {
    {"MaxOutstandingR2T", "1"}, {"ErrorRecoveryLevel", "0"},    {"DefaultTime2Retain", "0"},
    {"DataPDUInOrder", "Yes"},  {"DataSequenceInOrder", "Yes"}, {"IFMarker", "No"},
    {"OFMarker", "No"},         {"IFMarkInt", kRejected},       {"OFMarkInt", kRejected},
    {"InitiatorAlias", ""},
};

std::string ChooseDigest(const std::string& offer, bool& is_on) {
  for (const absl::string_view one : absl::StrSplit(offer, ',')) {
    if (one != "CRC32C" && one != "None") continue;
    is_on = one == "CRC32C";
    return std::string(one);
  }
  return kRejected;
}

std::string TakeChoice(const std::string& offer, bool& term) {
  if (offer != "Yes" && offer != "No") return kRejected;
  term = offer == "Yes";
  return offer;
}

std::string TakeLength(const std::string& offer, uint32_t own_bytes, uint32_t& term) {
  const uint32_t bytes = ParseNumber(offer).value_or(0);
  if (bytes < kLengthBytesMin || bytes > kLengthBytesMax) return kRejected;
  term = std::min(bytes, own_bytes);
  return absl::StrCat(term);
}

std::string AtMost(const std::string& offer, uint32_t own) {
  const std::optional<uint32_t> number = ParseNumber(offer);
  return number.has_value() ? absl::StrCat(std::min(*number, own)) : kRejected;
}

}  // namespace

absl::StatusOr<Keys> ParseKeys(std::string_view text) {
  Keys keys;
  for (const absl::string_view pair :
       absl::StrSplit(absl::string_view(text.data(), text.size()), '\0', absl::SkipEmpty())) {
    const size_t equals = pair.find('=');
    if (equals == 0 || equals > kKeyBytesMax)
      return absl::InvalidArgumentError("a text is not KEY=VALUE");
    if (!keys.emplace(pair.substr(0, equals), pair.substr(equals + 1)).second) {
      return absl::InvalidArgumentError("duplicate key");
    }
  }
  return keys;
}

void AddKey(std::string& text, std::string_view key, std::string_view value) {
  text.append(key).append("=").append(value).push_back('\0');
}

std::optional<std::string> TakeKey(Keys& keys, const std::string& key) {
  auto found = keys.extract(key);
  if (found.empty()) return std::nullopt;
  return std::move(found.mapped());
}

bool IsOffered(const std::string& list, std::string_view value) {
  const std::vector<std::string> all = absl::StrSplit(list, ',');
  return std::ranges::find(all, value) != all.end();
}

std::optional<uint32_t> ParseNumber(const std::string& value) {
  uint32_t number = 0;
  const bool is_one = absl::StartsWithIgnoreCase(value, "0x") ? absl::SimpleHexAtoi(value, &number)
                                                              : absl::SimpleAtoi(value, &number);
  return is_one ? std::optional(number) : std::nullopt;
}

std::string Negotiate(const std::string& key, const std::string& offer, Terms& terms) {
  for (const auto& [settled, result] : kSettled) {
    if (key == settled) return std::string(result);
  }
  if (key == "HeaderDigest") return ChooseDigest(offer, terms.digests.header);
  if (key == "DataDigest") return ChooseDigest(offer, terms.digests.data);
  if (key == "InitialR2T") return TakeChoice(offer, terms.waits_for_ready);
  if (key == "ImmediateData") return TakeChoice(offer, terms.immediate_data);
  if (key == "MaxBurstLength") return TakeLength(offer, scsi::kTransferBytesMax, terms.burst_bytes);
  if (key == "FirstBurstLength")
    return TakeLength(offer, kOwnSegmentBytes, terms.first_burst_bytes);
  if (key == "MaxRecvDataSegmentLength") {  // Each side says its own.
    const bool is_wrong = TakeLength(offer, kLengthBytesMax, terms.segment_bytes) == kRejected;
    return is_wrong ? kRejected : absl::StrCat(kOwnSegmentBytes);
  }
  if (key == "MaxConnections") {
    terms.connections = std::clamp(ParseNumber(offer).value_or(1), 1u, kSessionConnectionsMax);
    return absl::StrCat(terms.connections);
  }
  if (key == "DefaultTime2Wait") return AtMost(offer, 3600);
  if (key == "iSCSIProtocolLevel") return AtMost(offer, 1);
  if (key == "TaskReporting") return IsOffered(offer, "RFC3720") ? "RFC3720" : kRejected;
  return "NotUnderstood";
}

}  // namespace storpool::iscsi
