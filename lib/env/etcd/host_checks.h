// Whether this host can run an etcd member. etcd reports these problems only in its own log, and
// rejoining would not solve them. Errors name the cause.
#pragma once

#include <array>
#include <string>

#include "absl/status/status.h"

namespace storpool::env {

// Major, minor and patch number of "3.5.16" or "3.6.0-rc.1"; zeros if it cannot be parsed.
using EtcdVersion = std::array<int, 3>;
EtcdVersion ParseEtcdVersion(const std::string& text);

// Fails if the installed etcd is too old to join members of `cluster_version`. Blocks.
absl::Status CheckEtcdCanJoin(const std::string& cluster_version);

// `address` is HOST:PORT. kNotFound: this host does not have it. kAlreadyExists: the port is taken.
absl::Status CheckCanListen(const std::string& address);

// Fails if etcd could not allocate its write-ahead log in `data_folder`.
absl::Status CheckSpaceForEtcd(const std::string& data_folder);

}  // namespace storpool::env
