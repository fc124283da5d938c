// Decides whether a starting daemon may use its name, or is a copy of a daemon that runs elsewhere
// (design 6.18). Pure: SharedLog asks the store.
//
// Invariant: at the recorded address it may at once. At another address it may only after the
// daemon on record has stayed quiet, and never where it was found to be a duplicate before.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/shared_store.h"
#include "lib/metadata/shared_log/log_keys.h"

namespace storpool::shared_log {

class NameClaim {
 public:
  static constexpr Duration kAskEvery = Duration::Millis(500);

  NameClaim(const LogKeys& keys, std::string name, std::string address)
      : keys_(keys), name_(std::move(name)), address_(std::move(address)) {}

  env::SharedStore::Transaction Query() const;
  // False: ask again after kAskEvery. An error: this daemon is a duplicate.
  absl::StatusOr<bool> IsGranted(const env::SharedStore::Result& answer);
  // Tells the other daemons of the duplicate. `nonce` tells this start from earlier ones.
  env::SharedStore::Transaction Report(uint64_t nonce) const;

 private:
  const LogKeys& keys_;
  const std::string name_;
  const std::string address_;
  std::set<std::string> presences_;  // of the daemon on record
  Duration quiet_;                   // since the last new one, while the store answered
};

// Why the store has no record of this daemon; `tail` is what was found of the log's.
absl::Status WhyUnknown(const std::vector<env::SharedStore::KeyValue>& tail, uint64_t applied);

}  // namespace storpool::shared_log
