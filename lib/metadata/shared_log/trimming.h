// How much of the shared log can go: what two daemons hold durably, less what one that comes back
// late is likely to need. Any daemon may trim, without leading.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/env/shared_store.h"
#include "lib/metadata/shared_log/log_keys.h"

namespace storpool::shared_log {

// `daemons`: their records, as the store has them; `log`: the id of the log. The transaction
// compares the two on which it relies: one that lost its disk meanwhile has taken its record away.
// It only deletes, so that it is carried out in a store that is full. None: all is needed.
std::optional<env::SharedStore::Transaction> TrimBehind(
    const std::vector<env::SharedStore::KeyValue>& daemons, const LogKeys& keys,
    const std::string& log, uint64_t commands_kept);

}  // namespace storpool::shared_log
