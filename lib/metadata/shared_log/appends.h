// What this daemon wants to append to the shared log: the piece that is under way, and the commands
// that wait behind it.
//
// Invariant: one piece is under way. Its transaction never changes, and is sent again until it is
// answered: what the store was asked once it may do at any later time.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/env/replicated_log.h"
#include "lib/env/shared_store.h"
#include "lib/metadata/shared_log/log_keys.h"

namespace storpool::shared_log {

inline absl::Status NotLeading() {
  return absl::FailedPreconditionError("another metadata daemon leads");
}

class Appends {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  struct Lead {
    std::string term;  // its record, as the store has it
    uint64_t number = 0;
  };
  struct Open {
    env::SharedStore::Transaction transaction;
    std::string value;  // of the piece
    std::string tail;   // of the log behind it
    std::vector<env::ReplicatedLog::LogEntry> entries;
    std::vector<Done> done;
    uint64_t first() const { return entries.front().index; }
  };
  enum class Outcome { kDone, kNotDone, kNotKnown };

  explicit Appends(const LogKeys& keys) : keys_(keys) {}

  // kInvalidArgument if no piece can hold them.
  absl::Status Add(std::vector<std::string>& commands, Done& done);
  bool empty() const { return waiting_.empty(); }
  Open* open() { return open_ ? &*open_ : nullptr; }

  // Makes the next piece of what waits: behind `tail`, which is the record of `last`.
  const Open& OpenNext(const Lead& lead, const std::string& tail,
                       const env::ReplicatedLog::Position& last);
  // What an answer says of the piece that is under way.
  Outcome OutcomeOf(const env::SharedStore::Result& result) const;
  // It is no longer under way.
  Open Close();
  // Who waits; none of them is under way.
  std::vector<Done> TakeWaiting();

 private:
  struct Waiting {
    std::vector<std::string> commands;
    size_t bytes = 0;
    Done done;
  };
  const LogKeys& keys_;
  std::deque<Waiting> waiting_;
  std::optional<Open> open_;
};

}  // namespace storpool::shared_log
