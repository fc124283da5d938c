#include "lib/metadata/leader/chains/openings.h"

#include <utility>

#include "lib/metadata/leader/chains/chain_orders.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

void Openings::OnReady(const PeerState& peer, const OpenReady& message) {
  const ChainRecord* chain = state_.FindChain(message.chain());
  if (chain == nullptr || chain->config().named().members().empty()) return;
  const ChainConfig& named = chain->config().named();
  // Its word counts if it is the coordinator of the newest name: the head.
  if (named.epoch() != message.epoch() || !OwnsDisk(state_, peer, named.members(0).disk())) return;
  if (named.opened()) {
    SendOpened(context_, {message.chain()});  // it has missed it
    return;
  }
  // It was named before a restart, in which it may have lost writes that those left out still have.
  // Naming looks at that, and names the chain again.
  if (state_.cluster_level() >= model::kRecoveryLevel &&
      !IsSameLife(*chain, state_.FindDisk(named.members(0).disk())->disk())) {
    return;
  }
  OpenChains::One& one = ready_[message.chain()];
  one.set_chain(message.chain());
  one.set_epoch(message.epoch());
  one.set_opened_at(message.opened_at());
  context_.changed();
}

void Openings::OnApplied(const Events& events) {
  for (uint32_t chain : events.named) ready_.erase(chain);
}

void Openings::Decide() {
  if (opening_ || ready_.empty()) return;
  Command command;
  OpenChains& open = *command.mutable_open_chains();
  while (!ready_.empty() && open.chains_size() < context_.options.chains_per_command) {
    *open.add_chains() = std::move(ready_.extract(ready_.begin()).mapped());
  }
  opening_ = true;
  context_.propose(std::move(command), [this](absl::StatusOr<CommandResult>) {
    opening_ = false;
    context_.changed();
  });
}

}  // namespace storpool::metadata
