#include "lib/metadata/leader/core/proposals.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/core/live_checks.h"
#include "lib/metadata/state/chains/table_size.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// What cannot be read again must never be in the log. A text that is no UTF-8 is written by
// protobuf, and refused when it is read.
absl::Status CheckReadable(const std::string& command) {
  Command again;
  if (again.ParseFromString(command)) return absl::OkStatus();
  return InvalidParam("a name or another text of the request is not UTF-8");
}

}  // namespace

// What older programs do not know never gets into a log that they can read. The raise of the level
// is itself such a command: so the log is closed to them before it. A daemon that dies between the
// two has closed it early, and nothing else.
absl::StatusOr<std::string> Proposals::Prepare(Command& command) {
  command.set_proposal(next_++);
  SP_RETURN_IF_ERROR(Check(command));
  if (const uint32_t level = LevelOf(command); level > context_.state.cluster_level()) {
    SP_RETURN_IF_ERROR(log_.RequireLevel(level));
  }
  return command.SerializeAsString();
}

absl::Status Proposals::Check(Command& command) const {
  if (command.table_chains() == 0) {
    command.set_table_chains(TableChainsFor(context_.state.records(), command));
  }
  SP_RETURN_IF_ERROR(CheckReadable(command.SerializeAsString()));
  SP_RETURN_IF_ERROR(CheckLive(context_.state, context_.live, command));
  return CheckLevel(command);
}

absl::Status Proposals::CheckLevel(const Command& command) const {
  const uint32_t level = LevelOf(command);
  if (level <= context_.state.cluster_level()) return absl::OkStatus();
  if (command.has_raise_cluster_level() && level <= model::kClusterLevelMax) {
    return context_.state.CheckRaise(command.raise_cluster_level());
  }
  return CheckHasLevel(context_.state.records(), level);
}

void Proposals::Append(uint64_t number, std::string bytes, ProposalDone done) {
  mine_.emplace(number, Appended{context_.Now(), bytes});
  std::vector<std::string> commands;
  commands.push_back(std::move(bytes));
  log_.Append(std::move(commands),
              [this, alive = alive_, number, done = std::move(done)](absl::Status status) mutable {
                if (*alive) OnAppended(number, status, std::move(done));
              });
}

void Proposals::OnApplied(const Command& command, const Outcome& outcome) {
  if (mine_.erase(command.proposal()) == 0) return;
  if (outcome.status.ok()) {
    results_.insert_or_assign(command.proposal(), outcome.result);
  } else {
    results_.insert_or_assign(command.proposal(), outcome.status);
  }
}

Duration Proposals::UncommittedFor() const {
  return mine_.empty() ? Duration() : context_.Now() - mine_.begin()->second.at;
}

std::vector<Command> Proposals::Uncommitted() const {
  std::vector<Command> commands;
  for (const auto& [number, one] : mine_)
    SP_CHECK(commands.emplace_back().ParseFromString(one.bytes));
  return commands;
}

void Proposals::OnAppended(uint64_t number, const absl::Status& status, ProposalDone done) {
  if (!status.ok()) {
    mine_.erase(number);
    return done(absl::IsFailedPrecondition(status)
                    ? BusyForNow("the metadata leader has changed: nothing was changed; try again")
                    : status);
  }
  const auto result = results_.find(number);
  SP_CHECK(result != results_.end());  // the replica got it first (env/replicated_log.h)
  absl::StatusOr<CommandResult> answer = std::move(result->second);
  results_.erase(result);
  done(std::move(answer));
}

}  // namespace storpool::metadata
