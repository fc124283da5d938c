// Who shares the log: each daemon that has a record there, whether it runs, and how far it is.
// While it runs it renews a second record, its presence.
//
// Invariant: nothing in the log depends on what is known here. It is what people are told, and what
// keeps them from removing a daemon that runs. Pure: SharedLog asks the store.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/shared_store.h"
#include "lib/metadata/shared_log/log_keys.h"

namespace storpool::shared_log {

class Roster {
 public:
  // What a daemon reports about its host; see MetadataStatusAnswer.Daemon.
  struct Condition {
    std::string member_error;
    uint64_t file_system_bytes = 0;
    uint64_t free_bytes = 0;
    std::string host = {};
    uint64_t process = 0;
    std::string security = {};  // serialized
    std::string diverged = {};
    std::vector<std::string> unreached = {};  // addresses of etcd members
    bool operator==(const Condition&) const = default;
  };
  struct Daemon {
    std::string name;
    std::string address;
    bool own = false;              // the one that asks
    bool runs = false;             // it has renewed its presence of late
    uint64_t commands_behind = 0;  // when it last did; now, if it does not run
    std::string duplicate = {};    // the address at which a copy of it was refused recently
    Condition condition = {};
    bool operator==(const Daemon&) const = default;
  };
  static constexpr Duration kRenewEvery = Duration::Seconds(5);
  // Three renewals that did not come. A time in which the store is silent counts as one.
  static constexpr Duration kQuietMax = Duration::Seconds(16);
  static constexpr Duration kDuplicateShownFor = Duration::Seconds(60);

  // `own`: the name of this daemon.
  Roster(const LogKeys& keys, std::string own) : keys_(keys), own_(std::move(own)) {}

  // Renews the presence of this daemon, which has applied the log up to `applied`, and reads as
  // AddReads does. Does not hold if it was removed, and then reads the tail of the log.
  env::SharedStore::Transaction Renewal(uint64_t applied, const Condition& condition);
  // Reads, if `transaction` holds, what OnRecords takes.
  void AddReads(env::SharedStore::Transaction& transaction) const;
  // `last`: the index up to which the log is known now.
  void OnRecords(Instant now, uint64_t last, const env::SharedStore::Result& result);

  // By name. Of the one that asks it is known that it runs.
  std::vector<Daemon> daemons() const;
  // Empty if it is not known.
  std::string HostOfLeader(const std::string& term_record) const;

  // Takes the records of a daemon away, if `term` still leads and it has not come back; and reads
  // its record otherwise. It only deletes, so that it is carried out in a store that is full.
  // `name` as Removable gives it.
  env::SharedStore::Transaction Removal(const std::string& name, const std::string& term) const;

  // The name of the daemon with this name or address, if it can be removed: kNotFound, or
  // kFailedPrecondition with the way out. `force`: also if it runs.
  absl::StatusOr<std::string> Removable(const std::string& daemon, bool force) const;

 private:
  struct Seen {
    std::string address;
    std::string presence;  // its record, as it is
    uint64_t applied = 0;
    uint64_t commands_behind = 0;
    Duration quiet;                // since the record was another one
    std::string duplicate_report;  // as it is
    Instant duplicate_until;
    Condition condition;
  };
  bool Runs(const std::string& name, const Seen& seen) const;
  absl::Status CheckNotRunning(const std::string& name, const Seen& seen) const;

  const LogKeys& keys_;
  const std::string own_;
  uint64_t renewals_ = 0;
  Instant read_at_;
  std::map<std::string, Seen> seen_;  // by name
};

}  // namespace storpool::shared_log
