#include "lib/backup/admin/steps.h"

#include <optional>

#include "lib/metadata/state/errors.h"

namespace storpool::backup {

void Steps::ReadBucket(const std::string& bucket,
                       std::function<void(const KeyValueReadAnswer&)> then) const {
  KeyValueReadRequest request;
  request.set_bucket(bucket);
  Try(request, [fail = fail, then = std::move(then)](const auto& answer) {
    if (absl::IsNotFound(answer.status())) return then(KeyValueReadAnswer());
    answer.ok() ? then(*answer) : fail(answer.status());
  });
}

void Steps::ReadState(std::function<void(const State&)> then) const {
  ReadBucket(kStateBucket, [then = std::move(then)](const KeyValueReadAnswer& bucket) {
    then(DecodeState(bucket.values(),
                     bucket.version() == 0 ? std::nullopt : std::optional(bucket.version())));
  });
}

void Steps::ChangeState(std::function<absl::Status(State&)> change,
                        std::function<void(const State&)> then) const {
  ReadState(
      [steps = *this, change = std::move(change), then = std::move(then)](const State& before) {
        State after = before;
        if (const absl::Status status = change(after); !status.ok()) return steps.fail(status);
        steps.Try(ChangeBetween(before, after), [=](const auto& answer) {
          if (answer.ok()) return then(after);
          const std::string_view error = metadata::ErrorName(answer.status());
          const bool lost_race = error == "runIfVersionIsMismatch" || error == "objectExists";
          lost_race ? steps.ChangeState(change, then) : steps.fail(answer.status());
        });
      });
}

}  // namespace storpool::backup
