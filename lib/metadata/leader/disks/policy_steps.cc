#include "lib/metadata/leader/disks/policy_steps.h"

#include <optional>
#include <utility>

#include "lib/metadata/state/cluster/automatic_policy.h"

namespace storpool::metadata {

void PolicySteps::Tick(Instant now) {
  constexpr Duration kInterval = Duration::Millis(500);
  if (proposing_ || now < next_at_) return;
  next_at_ = now + kInterval;
  const std::optional<AdvancePolicy> step = NextPolicyStep(context_.state.records());
  if (!step) return;
  Command command;
  *command.mutable_advance_policy() = *step;
  proposing_ = true;
  context_.propose(std::move(command),
                   [this](const absl::StatusOr<CommandResult>&) { proposing_ = false; });
}

}  // namespace storpool::metadata
