// A client's Unix socket for programs on the same machine (proto/storpool/v1/local.proto).
//
// Invariant: its calls are read-only and return no secrets.
#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/embed/client_server.h"
#include "lib/rpc/socket_server.h"

namespace storpool::embed {

// nullptr if `path` is empty. The client outlives it.
absl::StatusOr<std::unique_ptr<rpc::SocketServer>> ServeLocally(ClientServer& client,
                                                                const std::string& path);

}  // namespace storpool::embed
