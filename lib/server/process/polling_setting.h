// The setting "poll" of nodes and clients (docs/performance.md).
#pragma once

#include <string_view>

#include "absl/status/statusor.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::server {

inline constexpr char kPollHelp[] =
    "poll for work between requests instead of sleeping, which is faster and uses more CPU; "
    "an idle reactor sleeps. auto: only while a reactor has a core to itself; on; off";

absl::StatusOr<env::PosixReactor::Options> ParsePolling(std::string_view text);

}  // namespace storpool::server
