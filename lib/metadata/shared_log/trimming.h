// How much of the shared log can go: what two daemons hold durably (or the only one), less what one
// that comes back late is likely to need. Any daemon may trim, without leading.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "lib/env/shared_store.h"
#include "lib/metadata/shared_log/log_keys.h"

namespace storpool::shared_log {

// How many of the newest commands to keep, within limits on their number and on their bytes.
class Retention {
 public:
  Retention(uint64_t commands_max, uint64_t bytes_max)
      : commands_max_(commands_max), bytes_max_(bytes_max) {}

  void OnCommand(uint64_t size_bytes);
  uint64_t commands() const { return is_at_limit_ ? sizes_.size() : commands_max_; }

 private:
  const uint64_t commands_max_, bytes_max_;
  std::deque<uint64_t> sizes_;  // of the newest commands that fit
  uint64_t bytes_ = 0;
  bool is_at_limit_ = false;  // until then, commands from before the daemon's start may fit too
};

// `daemons`: their records, as the store has them; `log`: the id of the log. The transaction
// compares the two on which it relies: one that lost its disk meanwhile has taken its record away.
// It only deletes, so that it is carried out in a store that is full. None: all is needed.
std::optional<env::SharedStore::Transaction> TrimBehind(
    const std::vector<env::SharedStore::KeyValue>& daemons, const LogKeys& keys,
    const std::string& log, uint64_t commands_kept);

}  // namespace storpool::shared_log
