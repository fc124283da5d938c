// What Admin needs from its daemon to let hosts join. Reactor thread only.
#pragma once

#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"

namespace storpool::api {

class JoinSupport {
 public:
  struct Credentials {
    std::string cluster_file;   // its text
    std::string authority_key;  // as in JoinToken
    std::string signing_key;    // of join tokens: that of the secret in use
  };
  using Probed = absl::AnyInvocable<void(std::vector<std::string> unreachable)>;

  virtual ~JoinSupport() = default;
  virtual absl::StatusOr<Credentials> LoadCredentials() = 0;
  // Tries a TCP connection to each address, for a few seconds at most.
  virtual void Probe(std::vector<std::string> addresses, Probed done) = 0;
};

}  // namespace storpool::api
