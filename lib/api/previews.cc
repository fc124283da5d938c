// Dry runs and bound changes. Both run the handler of the change itself, so they refuse what it
// refuses. They differ from it only where its command would enter the log.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "lib/api/admin.h"
#include "lib/api/effects.h"
#include "lib/api/wrapped_changes.h"
#include "lib/base/reasons.h"
#include "lib/health/what_if.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/core/requests.h"

namespace storpool::api {
namespace {

// So that an answer fits in one gRPC message.
constexpr size_t kEffectsListedMax = 2000, kEffectsBytesMax = 2 << 20;

void ListEffects(std::vector<Effect> effects, DryRunAnswer& answer) {
  answer.set_digest(DigestOfEffects(effects));
  size_t listed = 0, bytes = 0;
  for (; listed < std::min(effects.size(), kEffectsListedMax); ++listed) {
    bytes += effects[listed].ByteSizeLong();
    if (bytes > kEffectsBytesMax) break;
    *answer.add_effects() = std::move(effects[listed]);
  }
  answer.set_effects_left_out(effects.size() - listed);
}

}  // namespace

Survival Admin::SurvivalNow() const {
  const health::HostsView view = ViewOfHosts();
  const health::Hosts hosts = health::AllHosts(view);
  return health::SurvivalOf(health::WhatIf(view, hosts, clock_.Now()));
}

absl::StatusOr<DryRunAnswer> Admin::PreviewOf(const metadata::Command& command,
                                              const metadata::Caller& caller) {
  const metadata::Records& r = state().records();
  DryRunAnswer answer;
  DescribedObjects after;
  const auto read_after = [&](const std::vector<metadata::FormerState>& changes) {
    after = DescribeObjects(r, caller.project(), &changes);
    NoteReplacedData(r, command, after);
    if (caller.is_dry_run() && caller.project().empty()) *answer.mutable_survival() = SurvivalNow();
  };
  const auto read_before = [&](const std::vector<metadata::FormerState>& changes) {
    ListEffects(EffectsBetween(DescribeObjects(r, caller.project(), &changes), after), answer);
  };
  const absl::Status status = leader_.Preview(command, {read_after, read_before});
  if (!status.ok()) return status;
  return answer;
}

// The preview comes after all commands that are under way, and the command right after it. So no
// other change can come between the two.
void Admin::Propose(metadata::Command command, const metadata::Caller& caller, Proposed done) {
  metadata::ChangePreview* preview = caller.preview();
  const auto earlier = metadata::FindDone(state(), command.request());
  const bool is_repeat = command.has_request() && earlier.ok() && *earlier != nullptr;
  if (preview == nullptr || (is_repeat && !preview->is_dry_run())) {
    return leader_.Propose(std::move(command), std::move(done));
  }
  absl::StatusOr<DryRunAnswer> answer = PreviewOf(command, caller);
  if (!answer.ok()) return done(answer.status());
  if (preview->is_dry_run()) {
    preview->answer = std::make_shared<DryRunAnswer>(*std::move(answer));
    return done(absl::AbortedError("this is a dry run"));  // It ends the handler.
  }
  if (answer->digest() == preview->digest) {
    return leader_.Propose(std::move(command), std::move(done));
  }
  done(Because(reasons::kEffectsChanged,
               metadata::Busy("the change would no longer have the effects of its dry run, so "
                              "nothing was changed; repeat the dry run")));
}

void Admin::Call(const DryRunRequest& request, Done<DryRunAnswer> done) {
  const absl::StatusOr<WrappedChange> change = Unwrap(request);
  if (!change.ok()) return done(change.status());
  const auto preview = std::make_shared<metadata::ChangePreview>();
  metadata::Caller caller = done.caller().WithRequestId("").Previewing(preview);
  auto report = [this, preview, done = std::move(done)](const absl::Status& outcome) mutable {
    if (preview->answer == nullptr && !outcome.ok()) return done(outcome);
    DryRunAnswer answer;
    // Otherwise the handler has found that nothing is to be done.
    preview->answer != nullptr ? answer.Swap(preview->answer.get()) : ListEffects({}, answer);
    answer.set_generation(generation());
    done(std::move(answer));
  };
  Run(*change->request, change->answer, std::move(caller), std::move(report));
}

void Admin::Call(const BoundChangeRequest& request, Done<BoundChangeAnswer> done) {
  const absl::StatusOr<WrappedChange> change = Unwrap(request);
  if (!change.ok()) return done(change.status());
  if (request.digest().size() != DigestOfEffects({}).size()) {
    return done(metadata::InvalidParam("a bound change needs the whole digest of its dry run"));
  }
  const auto preview = std::make_shared<metadata::ChangePreview>();
  preview->digest = request.digest();
  metadata::Caller caller = done.caller().Previewing(preview);
  auto report = [made = change->answer,
                 done = std::move(done)](const absl::Status& outcome) mutable {
    if (!outcome.ok()) return done(outcome);
    BoundChangeAnswer answer;
    answer.mutable_answer()->PackFrom(*made);
    done(std::move(answer));
  };
  Run(*change->request, change->answer, std::move(caller), std::move(report));
}

}  // namespace storpool::api
