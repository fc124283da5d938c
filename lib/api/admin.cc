#include "lib/api/admin.h"

#include <string_view>
#include <utility>

#include "lib/api/unanswered.h"
#include "lib/base/reasons.h"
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
  metadata::Caller caller = done.caller();
  ProposeOrAwaitMerge(
      std::move(command), std::move(caller),
      [this, done = std::move(done)](absl::StatusOr<metadata::CommandResult> r) mutable {
        r.ok() ? done(AnswerFrom(*r)) : done(r.status());
      });
}

void Admin::ProposeOrAwaitMerge(metadata::Command command, metadata::Caller caller,
                                metadata::Leader::Done done, int tries) {
  constexpr int kTriesMax = 10;
  Propose(command, caller,
          [this, command, caller, done = std::move(done),
           tries](absl::StatusOr<metadata::CommandResult> result) mutable {
            if (tries == kTriesMax || ErrorReason(result.status()) != reasons::kAwaitsMerge) {
              return done(std::move(result));
            }
            auto again = [this, command, caller, done = std::move(done),
                          tries](const absl::Status& waited) mutable {
              if (absl::IsCancelled(waited)) return done(waited);
              ProposeOrAwaitMerge(std::move(command), std::move(caller), std::move(done),
                                  tries + 1);
            };
            const auto has_merged = [running = state().merges().size()](const metadata::State& now,
                                                                        const metadata::LiveView&) {
              return now.merges().size() < running;
            };
            leader_.WaitUntil(has_merged, Duration::Seconds(1), std::move(again), caller);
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
