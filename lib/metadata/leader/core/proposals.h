// Commands on their way into the log, and what became of them when they were applied here.
//
// Invariants: nothing gets into the log that cannot be read again, or that an older program which
// may read it does not know. A proposal is answered after it was applied, with its own result.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/replicated_log.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class Proposals {
 public:
  // `log` outlives this.
  Proposals(const Context& context, env::ReplicatedLog& log)
      : context_(context), log_(log), next_(context.options.term << 32 | 1) {}
  Proposals(const Proposals&) = delete;
  Proposals& operator=(const Proposals&) = delete;
  ~Proposals() { *alive_ = false; }

  // Gives the command its number, and the size of the table that it makes. Returns the bytes to
  // append, or why it cannot be proposed now.
  absl::StatusOr<std::string> Prepare(Command& command);
  // The same, but it only says whether the command could be proposed.
  absl::Status Check(Command& command) const;
  // `number` is that of the command with these bytes.
  void Append(uint64_t number, std::string bytes, ProposalDone done);
  void OnApplied(const Command& command, const Outcome& outcome);
  // The age of the oldest command that is not in the log yet; zero if there is none.
  Duration UncommittedFor() const;
  // Those that were appended and not yet applied, in order.
  std::vector<Command> Uncommitted() const;

 private:
  struct Appended {
    Instant at;
    std::string bytes;
  };

  absl::Status CheckLevel(const Command& command) const;
  void OnAppended(uint64_t number, const absl::Status& status, ProposalDone done);

  const Context& context_;
  env::ReplicatedLog& log_;
  std::map<uint64_t, absl::StatusOr<CommandResult>> results_;  // by number, until Append's done
  std::map<uint64_t, Appended> mine_;                          // without a result
  uint64_t next_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // for callbacks of the log
};

}  // namespace storpool::metadata
