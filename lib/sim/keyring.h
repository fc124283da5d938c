// The cluster file of a simulated host and its note of metadata's orders. Both survive a crash.
#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "lib/control/key_choice.h"
#include "lib/control/security_report.h"
#include "storpool/v1/control.pb.h"

namespace storpool::sim {

class SimKeyring final : public Keyring {
 public:
  explicit SimKeyring(const ClusterKey& first) : secrets_{first}, keys_{first} {}

  ClusterKeys keys() const override { return keys_; }
  void Apply(const std::vector<ClusterKey>& secrets) {
    secrets_ = secrets;
    if (!is_restricted()) keys_ = control::ChooseKeys(secrets_, note_, keys_);
  }
  void Follow(const SecurityOrder& order) {
    note_ = control::WithOrder(note_, order);
    Apply(secrets_);
  }
  SecurityReport Report() const {
    return is_restricted() ? trusted_ : control::ReportOf(keys_, note_);
  }
  // A restricted host has no secret, but must accept the certificate of `other`.
  bool Accepts(const SimKeyring& other) const {
    if (!is_restricted()) {
      return other.keys_.used == keys_.used || other.keys_.used == keys_.also_accepted;
    }
    const uint64_t shown = other.keys_.used.fingerprint();
    return shown == trusted_.used() || shown == trusted_.also_accepted();
  }

  // The host loses its secrets. `issuer` is the secret whose CA its join token names.
  void Restrict(uint32_t client, std::string token_digest, const ClusterKey& issuer) {
    token_digest_ = std::move(token_digest);
    keys_ = {.used = {}, .host = {client, 0}};
    trusted_ = control::ReportOf(ClusterKeys{issuer});
  }
  void Follow(const HostKey& key) {
    std::ranges::copy(key.key(), keys_.used.key.begin());
    keys_.used.number = key.secret_number();
    keys_.host.serial = key.serial();
    trusted_.set_secret_number(key.secret_number());
    trusted_.set_used(key.fingerprints(0));
    trusted_.set_also_accepted(key.fingerprints_size() > 1 ? key.fingerprints(1) : 0);
  }
  bool is_restricted() const { return !token_digest_.empty(); }
  const std::string& token_digest() const { return token_digest_; }

 private:
  std::vector<ClusterKey> secrets_;
  control::SecurityNote note_;
  ClusterKeys keys_;
  std::string token_digest_;
  SecurityReport trusted_;  // by a restricted host
};

}  // namespace storpool::sim
