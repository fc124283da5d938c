#include "lib/backup/admin/steps.h"

#include <algorithm>
#include <optional>

#include "lib/backup/state/restores.h"
#include "lib/metadata/state/errors.h"

namespace storpool::backup {
namespace {

void RecordRequest(const std::string& id, State& state) {
  constexpr size_t kRequestsKept = 256;
  const auto version_of = [](const auto& entry) { return entry.second.version(); };
  if (state.requests.size() >= kRequestsKept) {
    state.requests.erase(std::ranges::min_element(state.requests, {}, version_of));
  }
  state.requests[id].set_version(state.version.value_or(0) + 1);
}

void ReadBothStates(const Steps& steps,
                    const std::function<void(const State& stored, const State& now)>& then) {
  steps.ReadBucket(kStateBucket, [steps, then](const KeyValueReadAnswer& bucket) {
    const State stored = DecodeState(
        bucket.values(), bucket.version() == 0 ? std::nullopt : std::optional(bucket.version()));
    steps.Ask(ChangesRequest(), [stored, then](const ChangesAnswer& changes) {
      then(stored, AfterRestores(stored, changes.position().version()));
    });
  });
}

}  // namespace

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
  ReadBothStates(*this, [then = std::move(then)](const State&, const State& now) { then(now); });
}

void Steps::ChangeState(std::function<absl::Status(State&)> change,
                        std::function<void(const State&)> then) const {
  ReadBothStates(*this, [steps = *this, change = std::move(change), then = std::move(then)](
                            const State& stored, const State& now) {
    const std::string& id = steps.caller.request_id();
    if (!id.empty() && now.requests.contains(id)) return then(now);
    State after = now;
    if (!id.empty()) RecordRequest(id, after);
    if (const absl::Status status = change(after); !status.ok()) return steps.fail(status);
    steps.Try(ChangeBetween(stored, after), [=](const auto& answer) {
      if (answer.ok()) return then(after);
      const std::string_view error = metadata::ErrorName(answer.status());
      const bool lost_race = error == "runIfVersionIsMismatch" || error == "objectExists";
      lost_race ? steps.ChangeState(change, then) : steps.fail(answer.status());
    });
  });
}

}  // namespace storpool::backup
