// CHAP with MD5, one-way and mutual (RFC 7143, 12.1.3), and the accounts that it knows. Pure.
//
// Invariant: the target authenticates itself only to an initiator that has authenticated, never for
// its own challenge, and never with a secret that admits an initiator.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/entropy.h"
#include "lib/frontends/iscsi/keys.h"

namespace storpool::iscsi {

struct Account {
  std::string user, secret;
  std::string target_user, target_secret;  // empty: no mutual authentication
};

// "USER SECRET [TARGET_USER TARGET_SECRET]" a line. Errors name the line, and never a secret.
absl::StatusOr<std::vector<Account>> ParseAccounts(std::string_view saved);

// As it is sent: "0x" and 32 digits.
std::string ChapResponse(uint8_t id, std::string_view secret, std::string_view challenge);

class Chap {
 public:
  // Both outlive it. Without accounts everybody is let in.
  Chap(const std::vector<Account>& accounts, env::Entropy& entropy)
      : accounts_(accounts), entropy_(entropy) {}

  // Takes its own out of the keys of one request, and adds to the answer. kUnauthenticated: for
  // the log only.
  absl::Status Step(Keys& keys, std::string& answer);
  bool is_content() const { return accounts_.empty() || awaits_ == Awaits::kNothing; }

 private:
  enum class Awaits { kMethod, kAlgorithm, kResponse, kNothing };
  absl::Status ChooseMethod(Keys& keys, std::string& answer);
  absl::Status Challenge(Keys& keys, std::string& answer);
  absl::Status Check(Keys& keys, std::string& answer);

  const std::vector<Account>& accounts_;
  env::Entropy& entropy_;
  Awaits awaits_ = Awaits::kMethod;
  uint8_t id_ = 0;
  std::string challenge_;
};

}  // namespace storpool::iscsi
