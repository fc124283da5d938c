// Commands for the time after a rollback or restore of metadata.
#include <utility>

#include "lib/api/admin.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/restore/forgotten.h"
#include "lib/metadata/state/restore/restoring.h"

namespace storpool::api {

void Admin::Call(const ForgottenListRequest&, Done<ForgottenListAnswer> done) {
  // Until then the list is incomplete, and an empty one would mislead.
  for (const absl::Status& ready : {leader_.rollback_guard().Check(metadata::Command()),
                                    metadata::CheckNotRestoring(state())}) {
    if (!ready.ok()) return done(ready);
  }
  ForgottenListAnswer answer;
  for (auto& one : metadata::ListForgotten(state())) *answer.add_volumes() = std::move(one);
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ForgottenAdoptRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_adopt_forgotten() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const RollbackConfirmRequest& request, Done<ChangeAnswer> done) {
  if (request.keep_this_side()) {
    return leader_.history_guard().Keep(
        [this,
         done = std::move(done)](const absl::StatusOr<metadata::CommandResult>& kept) mutable {
          if (!kept.ok()) return done(kept.status());
          ChangeAnswer answer;
          answer.set_generation(generation());
          done(std::move(answer));
        });
  }
  const bool was_unverified = leader_.restored_security().is_unverified();
  leader_.restored_security().Confirm();
  if (was_unverified && !state().cluster().has_rollback() && !state().cluster().expiry_held() &&
      !state().cluster().security_unverified()) {
    ChangeAnswer answer;
    answer.set_generation(generation());
    return done(std::move(answer));
  }
  metadata::Command command;
  *command.mutable_confirm_rollback() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const MetadataRescanRequest&, Done<ChangeAnswer> done) {
  if (const absl::Status ready = metadata::CheckNotRestoring(state()); !ready.ok()) {
    return done(ready);
  }
  metadata::Command command;
  command.mutable_begin_restore()->set_own_version(state().version());
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
