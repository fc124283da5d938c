// SharedLog: what is taken out of the store for good, a daemon or all of the log.
#include <utility>

#include "lib/metadata/shared_log/shared_log.h"

namespace storpool::shared_log {

absl::StatusOr<std::string> SharedLog::Removable(const std::string& daemon, bool force) const {
  if (role_ != Role::kLeads) return NotLeading();
  return roster_.Removable(daemon, force);
}

void SharedLog::Remove(const std::string& name, absl::AnyInvocable<void(absl::Status)> done) {
  TakeAway(roster_.Removal(name, lead_.term), std::move(done));
}

void SharedLog::End(absl::AnyInvocable<void(absl::Status)> done) {
  TakeAway({{{keys_.Term(), lead_.term}, {keys_.Tail(), tail_}},
            {env::SharedStore::Operation::DeleteRange(keys_.prefix(), keys_.End())},
            {env::SharedStore::Operation::Read(keys_.Tail())}},
           std::move(done));
}

void SharedLog::TakeAway(const env::SharedStore::Transaction& deletion,
                         absl::AnyInvocable<void(absl::Status)> done) {
  store_.Commit(deletion, [alive = alive_, done = std::move(done)](auto result) mutable {
    if (!*alive) return;
    if (!result.ok()) return done(absl::UnavailableError(result.status().message()));
    // It may have gone by an earlier copy.
    if (result->held || result->found.at(0).empty()) return done(absl::OkStatus());
    done(absl::FailedPreconditionError("it runs again, or another daemon leads now"));
  });
}

}  // namespace storpool::shared_log
