// What the Start of each server would refuse in its options, without starting it.
//
// Invariant: no disk, store or port is opened and no file is written, so the server may be running.
// Each function is in the library of its server, and calls the steps that Start calls.
#pragma once

#include "absl/status/status.h"

namespace storpool::embed {

struct ClientServerOptions;
struct MetadataServerOptions;
struct NodeServerOptions;

absl::Status CheckOptions(ClientServerOptions options);
absl::Status CheckOptions(const MetadataServerOptions& options);
absl::Status CheckOptions(const NodeServerOptions& options);

}  // namespace storpool::embed
