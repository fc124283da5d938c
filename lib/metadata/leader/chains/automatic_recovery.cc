#include "lib/metadata/leader/chains/automatic_recovery.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/chains/recovery_plan.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

bool AutomaticRecovery::AwaitsMirror(const ChainRecord& record, Instant now) const {
  return std::ranges::any_of(LastOpened(record).members(), [&](const ChainMember& member) {
    return member.role() == CHAIN_ROLE_SERVING &&
           disk_losses_.RebuildIn(member.disk(), now).value_or(Duration()) > Duration();
  });
}

void AutomaticRecovery::Tick(Instant now) {
  if (recovering_) return;
  const State& state = context_.state;
  Command command;
  for (const auto& [chain, record] : state.chains()) {
    if (!IsUnwritten(record) || !IsDown(state, context_.live, record)) continue;
    if (AwaitsMirror(record, now)) continue;
    RecoveryPlan plan = PlanRecovery(state, context_.live, record);
    if (!plan.command.lossless() || !plan.obstacles.empty()) continue;
    *command.mutable_recover_chains()->add_chains() = std::move(plan.command);
    if (command.recover_chains().chains_size() == context_.options.chains_per_command) break;
  }
  const int count = command.recover_chains().chains_size();
  if (count == 0) return;
  recovering_ = true;
  context_.propose(std::move(command), [this, count](absl::StatusOr<CommandResult> result) {
    recovering_ = false;
    if (!result.ok()) return;
    context_.AddAlarm("metadata",
                      absl::StrCat(count,
                                   " chains lost their last serving mirror and continue "
                                   "from a surviving one; no write was lost"));
  });
}

void AutomaticRecovery::OnReport(const DiskRoom& room) {
  const State& state = context_.state;
  if (state.cluster_level() < model::kRecoveryLevel || state.cluster().restoring()) return;
  Command command;
  for (const ChainCopy& copy : room.copies()) {
    if (!copy.proves_loss() || state.formers().contains({room.disk(), copy.chain()})) continue;
    const ChainRecord* record = state.FindChain(copy.chain());
    // A chain that is down may yet continue from this copy.
    if (record == nullptr || IsDown(state, context_.live, *record)) continue;
    if (FindMember(record->config().named(), room.disk()) == nullptr) continue;
    command.mutable_keep_aside()->set_disk(room.disk());
    command.mutable_keep_aside()->add_chains(copy.chain());
  }
  if (command.has_keep_aside()) {
    context_.propose(std::move(command), [](absl::StatusOr<CommandResult>) {});
  }
}

}  // namespace storpool::metadata
