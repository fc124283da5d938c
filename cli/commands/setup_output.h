// What cluster create, join and rebuild print about the host that they have set up.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "cli/output/output.h"
#include "lib/host/layout.h"

namespace storpool::cli {

// `with_token`: also the command by which other hosts join.
absl::Status DescribeNewHost(const host::HostLayout& layout, const host::HostConfig& config,
                             bool with_token, Output& output);
// Instead, while restored metadata waits for the nodes.
absl::Status DescribeRebuild(rpc::AdminClient& admin, const host::HostConfig& config,
                             bool with_token, Output& output);
void DescribeRestrictedHost(const std::string& name, const embed::ClusterFile& file,
                            bool had_secret, Output& output);

}  // namespace storpool::cli
