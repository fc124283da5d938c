#include "lib/frontends/iscsi/chap.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/hex.h"
#include "lib/base/saved_text.h"

namespace storpool::iscsi {
namespace {

constexpr size_t kChallengeBytes = 16;
constexpr size_t kSecretBytesMin = 12;  // RFC 7143, 9.2.1

std::string BinaryText(const std::string& bytes) { return "0x" + absl::BytesToHexString(bytes); }

// Empty if it is neither hexadecimal nor base64.
std::string ParseBinary(const std::string& value) {
  std::string bytes;
  if (absl::StartsWithIgnoreCase(value, "0b")) {
    return absl::Base64Unescape(value.substr(2), &bytes) ? bytes : "";
  }
  if (!absl::StartsWithIgnoreCase(value, "0x")) return "";
  const std::string digits = std::string(value.size() % 2, '0') + value.substr(2);
  return ParseHex(digits).value_or("");
}

std::vector<std::string> WordsOfLine(std::string_view line) {
  std::vector<std::string> words(1);
  while (!line.empty()) {
    const size_t blank_bytes = BlankBytes(line);
    blank_bytes > 0 ? words.push_back("") : words.back().push_back(line[0]);
    line.remove_prefix(std::max<size_t>(blank_bytes, 1));
  }
  std::erase(words, "");
  return words;
}

// Of the last one; empty if it has none.
std::string FaultOfLast(const std::vector<Account>& accounts) {
  const Account& last = accounts.back();
  if (last.secret.size() < kSecretBytesMin ||
      (!last.target_user.empty() && last.target_secret.size() < kSecretBytesMin)) {
    return absl::StrCat("a secret must have at least ", kSecretBytesMin, " characters");
  }
  for (const Account& other : accounts) {
    if (&other != &last && other.user == last.user) return "this user has a line already";
    if (other.secret == last.target_secret || other.target_secret == last.secret) {
      return "the target's secret must differ from every initiator's secret";
    }
  }
  return "";
}

}  // namespace

absl::StatusOr<std::vector<Account>> ParseAccounts(std::string_view saved) {
  std::vector<Account> accounts;
  const std::vector<std::string> lines = absl::StrSplit(PlainText(saved), '\n');
  for (size_t i = 0; i < lines.size(); ++i) {
    std::vector<std::string> words = WordsOfLine(lines[i]);
    if (words.empty() || words[0].starts_with('#')) continue;
    std::string fault = "an account is USER SECRET, or USER SECRET TARGET_USER TARGET_SECRET";
    if (words.size() == 2 || words.size() == 4) {
      words.resize(4);
      accounts.push_back({words[0], words[1], words[2], words[3]});
      fault = FaultOfLast(accounts);
    }
    if (!fault.empty())
      return absl::InvalidArgumentError(absl::StrCat("line ", i + 1, ": ", fault));
  }
  if (accounts.empty()) return absl::InvalidArgumentError("it has no line USER SECRET");
  return accounts;
}

std::string ChapResponse(uint8_t id, std::string_view secret, std::string_view challenge) {
  const std::string all = std::string(1, static_cast<char>(id)).append(secret).append(challenge);
  std::array<uint8_t, 16> digest;
  SP_CHECK(EVP_Digest(all.data(), all.size(), digest.data(), nullptr, EVP_md5(), nullptr) == 1);
  return BinaryText({digest.begin(), digest.end()});
}

absl::Status Chap::Step(Keys& keys, std::string& answer) {
  switch (awaits_) {
    case Awaits::kMethod:
      return ChooseMethod(keys, answer);
    case Awaits::kAlgorithm:
      return Challenge(keys, answer);
    case Awaits::kResponse:
      return Check(keys, answer);
    case Awaits::kNothing:
      break;
  }
  return absl::OkStatus();
}

absl::Status Chap::ChooseMethod(Keys& keys, std::string& answer) {
  const std::optional<std::string> offer = TakeKey(keys, "AuthMethod");
  const char* const method = accounts_.empty() ? "None" : "CHAP";
  if (!IsOffered(offer.value_or("None"), method)) {
    return absl::UnauthenticatedError(
        accounts_.empty() ? "it requires CHAP but has no account here"
                          : "it did not use CHAP: configure a user and a secret on it");
  }
  if (offer.has_value()) AddKey(answer, "AuthMethod", method);
  if (!accounts_.empty()) awaits_ = Awaits::kAlgorithm;
  return absl::OkStatus();
}

absl::Status Chap::Challenge(Keys& keys, std::string& answer) {
  if (!IsOffered(TakeKey(keys, "CHAP_A").value_or(""), "5")) {
    return absl::UnauthenticatedError("it does not offer MD5 for CHAP");
  }
  std::array<uint8_t, 1 + kChallengeBytes> drawn;
  entropy_.Fill(drawn);
  id_ = drawn[0];
  challenge_.assign(drawn.begin() + 1, drawn.end());
  AddKey(answer, "CHAP_A", "5");
  AddKey(answer, "CHAP_I", absl::StrCat(id_));
  AddKey(answer, "CHAP_C", BinaryText(challenge_));
  awaits_ = Awaits::kResponse;
  return absl::OkStatus();
}

absl::Status Chap::Check(Keys& keys, std::string& answer) {
  const auto account =
      std::ranges::find(accounts_, TakeKey(keys, "CHAP_N").value_or(""), &Account::user);
  const bool is_known = account != accounts_.end();
  const std::string given = BinaryText(ParseBinary(TakeKey(keys, "CHAP_R").value_or("")));
  // A wrong user takes as long as a wrong secret.
  const std::string right = ChapResponse(id_, is_known ? account->secret : "", challenge_);
  if (given.size() != right.size() ||
      CRYPTO_memcmp(given.data(), right.data(), right.size()) != 0 || !is_known) {
    return absl::UnauthenticatedError("its CHAP user or secret is wrong");
  }
  if (keys.contains("CHAP_I") || keys.contains("CHAP_C")) {
    const uint32_t id = ParseNumber(TakeKey(keys, "CHAP_I").value_or("")).value_or(UINT32_MAX);
    const std::string challenge = ParseBinary(TakeKey(keys, "CHAP_C").value_or(""));
    if (id > UINT8_MAX || challenge.empty() || challenge == challenge_) {
      return absl::UnauthenticatedError("its CHAP challenge is invalid, or repeats the target's");
    }
    if (account->target_user.empty()) {
      return absl::UnauthenticatedError(
          "it wants mutual CHAP: add the target's user and secret to its account");
    }
    AddKey(answer, "CHAP_N", account->target_user);
    AddKey(answer, "CHAP_R",
           ChapResponse(static_cast<uint8_t>(id), account->target_secret, challenge));
  }
  awaits_ = Awaits::kNothing;
  return absl::OkStatus();
}

}  // namespace storpool::iscsi
