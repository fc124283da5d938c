// Gives a restricted host its file: when it joins, is rekeyed, or is converted from a full member.
//
// Invariants: the host draws its own token, and only the digest leaves it. The token is durable in
// FILE.new before the cluster learns of it, so an interrupted admission can be repeated. The former
// file is replaced only after the cluster has accepted the token.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/rpc/admin_client.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::host {

struct Admission {
  // Changes nothing. `wish`: the name, rack and site of a new host. Refuses the file of another
  // host, and one with which a daemon that uses it would not start.
  static absl::StatusOr<Admission> Plan(const JoinToken& token, const std::string& path,
                                        const RestrictedJoinRequest& wish);
  // Whether the file came of this token. It may have expired since.
  static bool HasMade(const JoinToken& token, const embed::ClusterFile& file);

  // `owner`: of a file that does not exist yet; none: the caller.
  absl::Status Carry(std::optional<std::pair<uid_t, gid_t>> owner);

  JoinToken token;
  RestrictedJoinRequest request;
  embed::ClusterFile file;
  std::string name;
  std::vector<std::string> metadata;
  bool replaces_secret = false;
};

}  // namespace storpool::host
