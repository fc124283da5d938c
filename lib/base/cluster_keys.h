// The cluster secrets that a process uses and accepts, and how far it encrypts connections to
// nodes. Both change while it runs (docs/internals/security.md).
//
// Invariant: there are two secrets only during a rotation, and their numbers are consecutive.
#pragma once

#include <cstdint>
#include <cstring>
#include <optional>
#include <vector>

#include "lib/base/digest.h"

namespace storpool {

struct ClusterKey {
  Digest key = {};  // SecretKey of the secret
  uint32_t number = 1;

  // Identifies the secret and reveals nothing of it. Never 0.
  uint64_t fingerprint() const {
    uint64_t value = 0;
    std::memcpy(&value, KeyedDigest(key, "fingerprint").data(), sizeof value);
    return value | 1;
  }
  bool operator==(const ClusterKey&) const = default;
};

// Numbered as WireEncryption in security.proto.
enum class WireMode : uint8_t { kOff, kOutgoing, kRequired };

// Of a restricted host.
struct HostIdentity {
  uint32_t client = 0;
  uint64_t serial = 0;  // 0: it is a full member
};

struct ClusterKeys {
  ClusterKey used;
  std::optional<ClusterKey> also_accepted = std::nullopt;
  // Rises whenever a secret stops being accepted. Older connections must then close.
  uint64_t retirements = 0;
  WireMode wire = WireMode::kOff;
  HostIdentity host = {};  // if the process is of one; `used` is then its host key (host_keys.h)

  // The oldest first.
  std::vector<ClusterKey> accepted() const {
    if (!also_accepted) return {used};
    if (also_accepted->number < used.number) return {*also_accepted, used};
    return {used, *also_accepted};
  }
  bool HasSecretsOf(const ClusterKeys& other) const {
    return used == other.used && also_accepted == other.also_accepted;
  }
};

// Any thread.
class Keyring {
 public:
  virtual ~Keyring() = default;
  virtual ClusterKeys keys() const = 0;
  // A node has accepted an unencrypted connection (1), or it has ended (-1).
  virtual void CountUnencrypted([[maybe_unused]] int change) const {}
};

class FixedKeyring final : public Keyring {
 public:
  explicit FixedKeyring(const Digest& secret_key) : keys_{{secret_key}} {}
  ClusterKeys keys() const override { return keys_; }

 private:
  const ClusterKeys keys_;
};

}  // namespace storpool
