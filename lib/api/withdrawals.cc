#include "lib/api/withdrawals.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/reconnects.h"
#include "lib/api/repeats.h"
#include "lib/metadata/leader/leader.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {
namespace {

using Spread = metadata::MetadataCopies::Spread;

// After a handler that has used up the time to answer.
constexpr Duration kCopyWaitMin = Duration::Seconds(1);

bool AreMost(size_t nodes, const Spread& spread) { return 2 * nodes > spread.with_disks; }

bool IsOnMostNodes(const metadata::Leader& leader, uint64_t version) {
  if (leader.state().cluster_level() < model::kWholeCopyLevel) return true;
  const Spread spread = leader.metadata_copies().SpreadOf(version);
  return spread.with_disks == 0 || AreMost(spread.have, spread);
}

std::string WarningAbout(const metadata::Leader& leader, uint64_t version) {
  const Spread spread = leader.metadata_copies().SpreadOf(version);
  return absl::StrCat(
      "a withdrawal of access is in effect, but the metadata copy has it on only ", spread.have,
      " of ", spread.with_disks, " nodes with disks, so a metadata restore could undo it until ",
      leader.state().cluster().restoring() ? "restore mode has ended"
                                           : "most of them are up and have stored it");
}

// The state as a request found it.
struct Beginning {
  Instant at;
  uint64_t version = 0;
  uint64_t generation = 0;
  uint64_t done_version = 0;  // at which an earlier attempt made the change; 0: none did
};

// The version that most nodes must have; 0: none. `may_be_repeat`: if the request has changed
// nothing, it may be asking how far an earlier one has come.
uint64_t VersionToAwait(const metadata::State& state, const Beginning& began, bool may_be_repeat) {
  const uint64_t withdrawn = state.records().withdrawn_version;
  // What the change did is not known after a restart.
  if (began.done_version != 0 && withdrawn == 0) return began.done_version;
  const bool is_repeat = may_be_repeat && state.cluster().generation() == began.generation &&
                         !state.cluster().restoring();
  const uint64_t first = began.done_version != 0 ? began.done_version : began.version + 1;
  return is_repeat || withdrawn >= first ? withdrawn : 0;
}

}  // namespace

void AwaitCopies(metadata::Leader& leader, const env::Clock& clock, uint64_t version,
                 Duration timeout, absl::AnyInvocable<void()> then) {
  const auto is_over = [&leader, &clock, version](const metadata::State& state, const auto&) {
    if (state.cluster().restoring() || IsOnMostNodes(leader, version)) return true;
    const Spread spread = leader.metadata_copies().SpreadOf(version);
    const auto reconnecting = std::ranges::count_if(
        leader.metadata_copies().Report(),
        [&](const auto& one) { return IsNodeReconnecting(leader, clock, one.node); });
    // A minority helps too, if the restore finds one of its nodes.
    return spread.have == spread.may_get &&
           !AreMost(spread.have + static_cast<size_t>(reconnecting), spread);
  };
  if (IsOnMostNodes(leader, version)) return then();
  leader.metadata_copies().Hurry();
  // Also if the caller goes, so that a resent request gets the true answer.
  leader.WaitUntil(is_over, timeout,
                   [then = std::move(then)](const absl::Status&) mutable { then(); });
}

Commands::Ended AfterWithdrawals(metadata::Leader& leader, const env::Clock& clock,
                                 const AdminMethod& method, const metadata::Caller& caller,
                                 std::shared_ptr<google::protobuf::Message> answer,
                                 Commands::Ended ended) {
  if (method.is_query()) return ended;
  const metadata::State& state = leader.state();
  Beginning began{clock.Now(), state.version(), state.cluster().generation()};
  const bool can_warn = WarningOf(*answer) != nullptr;
  if (can_warn && !caller.request_id().empty()) {
    const auto done = state.records().done.find({caller.project(), RequestKeyOf(caller).id()});
    if (done != state.records().done.end()) began.done_version = done->second;
  }
  const bool may_be_repeat = can_warn && method.effect != AdminMethod::Effect::kDirect;
  return [&leader, &clock, began, may_be_repeat, answer = std::move(answer),
          ended = std::move(ended)](absl::Status outcome) mutable {
    const uint64_t version =
        outcome.ok() ? VersionToAwait(leader.state(), began, may_be_repeat) : 0;
    if (version == 0) return ended(std::move(outcome));
    auto report = [&leader, version, answer, ended = std::move(ended)]() mutable {
      std::string* warning = WarningOf(*answer);
      if (warning != nullptr && !IsOnMostNodes(leader, version)) {
        *warning = WarningAbout(leader, version);
      }
      ended(absl::OkStatus());
    };
    const Duration left = std::max(began.at + kAnswerTime - clock.Now(), kCopyWaitMin);
    AwaitCopies(leader, clock, version, left, std::move(report));
  };
}

}  // namespace storpool::api
