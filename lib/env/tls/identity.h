// Certificates for the machines of one cluster, from an authority that nobody has to run: its key
// is made of a secret that all of them have.
//
// Always holds: holders of the secret can authenticate to each other, and nobody
// else can. There are two authorities. That of etcd's members signs for nobody else, so its
// certificates have no end. That of the listeners (gRPC, the JSON API, NBD) signs for guests, too:
// theirs end, and open no etcd.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"

namespace storpool::env {

struct Identity {           // in PEM form
  std::string authority;    // its certificate: whom to trust
  std::string certificate;  // signed by it
  std::string key;          // of that certificate
};

// For a member of etcd that others reach by `hosts`, which are addresses and names. `name` is for
// people. kInvalidArgument names a host that is neither.
absl::StatusOr<Identity> MakeIdentity(std::span<const uint8_t> secret, const std::string& name,
                                      const std::vector<std::string>& hosts);

struct ListenerSubject {
  std::string name;                // for people; printable letters
  std::vector<std::string> hosts;  // of a server; none: it is a client
  int64_t lifetime_seconds = 0;
};

// It is good since a week before `now_seconds`, for whose clock is behind.
absl::StatusOr<Identity> MakeListenerIdentity(std::span<const uint8_t> secret,
                                              const ListenerSubject& subject, int64_t now_seconds);
// The certificate of the listeners' authority, in PEM form. It is no secret, and has no end.
std::string ListenerAuthority(std::span<const uint8_t> secret);
// Those of all accepted secrets, the oldest first.
std::string ListenerAuthorities(const std::vector<ClusterKey>& keys);
// Its public key, which is short enough for a join token.
std::string ListenerAuthorityKey(std::span<const uint8_t> secret);
// A trust anchor in PEM form that accepts only what that key has signed.
absl::StatusOr<std::string> PinnedAuthority(const std::string& public_key);

// Whether it can stand in a certificate: an address, or the name of a machine.
bool IsHost(const std::string& host);

}  // namespace storpool::env
