// How much of a log somebody knows, and what it says: each command changes the digest of all before
// it, so two that differ anywhere are told apart at the first command behind the difference.
#pragma once

#include <string>
#include <string_view>

#include "lib/env/replicated_log.h"

namespace storpool::shared_log {

// The position behind `command`, which follows on `before`.
env::ReplicatedLog::Position After(const env::ReplicatedLog::Position& before,
                                   std::string_view command);

}  // namespace storpool::shared_log
