#include "lib/api/admin.h"

#include <string_view>
#include <utility>

#include "lib/api/unanswered.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/restore/backup.h"

namespace storpool::api {

Admin::Admin(metadata::Leader& leader, const env::Clock& clock, Self self)
    : leader_(leader), clock_(clock), self_(std::move(self)) {}

const metadata::State& Admin::state() const { return leader_.state(); }
const metadata::LiveView& Admin::live() const { return leader_.live(); }
uint64_t Admin::generation() const { return state().cluster().generation(); }

absl::StatusOr<Volume> Admin::Find(const std::string& name, std::optional<bool> snapshot) const {
  return snapshot.has_value() ? state().FindVolume(name, *snapshot) : state().FindVolume(name);
}

ChangeAnswer Admin::AnswerFrom(const metadata::CommandResult& result) const {
  ChangeAnswer answer;
  // A recorded result has no generation.
  answer.set_generation(result.generation() != 0 ? result.generation() : generation());
  if (!result.changed()) answer.set_info("nothing changed: already in that state");
  return answer;
}

void Admin::Change(metadata::Command command, Done<ChangeAnswer> done) {
  NameRequest(done.caller(), command);
  leader_.Propose(std::move(command), [this, done = std::move(done)](
                                          absl::StatusOr<metadata::CommandResult> r) mutable {
    r.ok() ? done(AnswerFrom(*r)) : done(r.status());
  });
}

void Admin::Backup(Done<BackupPieces> done) {
  if (const absl::Status runs = leader_.history_guard().CheckNotGivenUp(); !runs.ok()) {
    return done(MarkUnanswered(absl::UnavailableError(runs.message())));
  }
  BackupPieces pieces;
  const absl::Status status = metadata::Backup(state().store(), [&pieces](std::string_view piece) {
    pieces.emplace_back().set_data(piece.data(), piece.size());
  });
  status.ok() ? done(std::move(pieces)) : done(status);
}

}  // namespace storpool::api
