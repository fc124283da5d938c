#include "lib/metadata/leader/chains/membership.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/control/released_texts.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

void Membership::OnApplied(const Events& events) {
  watch_.OnApplied(state_, events);
  for (uint32_t chain : events.named) naming_.OnNamed(chain, context_.Now());
  for (uint32_t chain : events.opened) naming_.OnOpened(chain);
}

void Membership::OnLevelFailed(const PeerState& peer, const LevelFailed& message) {
  const ChainRecord* chain = state_.FindChain(message.chain());
  if (chain == nullptr || chain->config().named().epoch() != message.epoch()) return;
  if (chain->config().named().opened()) {
    if (message.without_disks().empty()) ending_.insert(message.chain());
    return context_.changed();
  }
  naming_.OnLevelFailed(message);
  watch_.OnReport(message.chain());
  // Its members repeat this until it is recovered, and a finding says it better.
  if (IsDown(state_, context_.live, *chain)) return;
  context_.AddAlarm(
      NameOf(peer),
      absl::StrCat("chain ", ToString(ChainId::FromRaw(message.chain())), " could not open epoch ",
                   message.epoch(), ": ", message.reason()));
  context_.changed();
}

void Membership::OnPromotable(const PeerState& peer, const Promotable& message) {
  if (!OwnsDisk(state_, peer, message.disk())) return;
  if (state_.FindChain(message.chain()) == nullptr) return;
  naming_.OnPromotable(message);
  watch_.OnReport(message.chain());
  context_.changed();
}

void Membership::Tick(Instant now) {
  for (uint32_t disk : from_.disk_losses.Tick(now)) naming_.OnDiskLost(disk, now);
  watch_.OnTick(now);
  is_refused_ = false;
}

LiveMembers Membership::MembersNow(const ChangeMembers& change) const {
  LiveMembers live;
  live.now = context_.Now();
  live.reports = &context_.live;
  const std::set<uint32_t> nodes_down(change.nodes_down().begin(), change.nodes_down().end());
  for (const auto& [id, record] : state_.disks()) {
    const uint32_t node = record.disk().node();
    if (nodes_down.contains(node)) live.lost.insert(static_cast<uint32_t>(id));
    const PeerFacts facts = context_.live.node(node);
    const bool heard = facts.up && live.now - facts.last_heard < context_.options.ejection;
    if (heard && record.disk().state() == Disk::UP) live.present.insert(static_cast<uint32_t>(id));
  }
  for (const auto& out : change.disks_out()) live.lost.insert(out.disk());
  live.company = context_.live.company();
  return live;
}

void Membership::Decide() {
  if (deciding_) return;
  Command command;
  ChangeMembers& change = *command.mutable_change_members();
  for (uint32_t node : from_.ejection.ejected()) change.add_nodes_down(node);
  const std::map<uint32_t, DiskFailed> failed = from_.disk_losses.FailedNow(from_.ids);
  for (const auto& [disk, report] : failed) {
    ChangeMembers::DiskOut& out = *change.add_disks_out();
    out.set_disk(disk);
    out.set_state(Disk::EJECTED);
    out.set_reason(report.reason());
    if (state_.cluster_level() >= model::kCausesLevel)
      *out.mutable_cause() = control::CauseOf(report);
  }
  if (!state_.cluster().restoring() && !is_refused_) AddNames(change);
  if (change.nodes_down().empty() && change.disks_out().empty() && change.desired().empty() &&
      change.names().empty() && change.fence_down_chains().empty() && change.splits().empty()) {
    return;
  }
  change.set_now_seconds(context_.reactor.clock().WallSeconds());
  deciding_ = true;
  const bool has_names = !change.names().empty();
  const std::set<uint32_t> ejected = from_.ejection.ejected();
  context_.propose(std::move(command),
                   [this, ejected, failed, has_names](absl::StatusOr<CommandResult> result) {
                     deciding_ = false;
                     if (!result.ok()) return;  // it does not lead, or the next tick tries again
                     from_.ejection.OnDown(ejected);
                     from_.disk_losses.OnOut(failed);
                     is_refused_ = has_names && !result->changed();
                     context_.changed();
                   });
}

void Membership::AddNames(ChangeMembers& change) {
  LiveMembers live = MembersNow(change);
  from_.relocator.Decide(from_.disk_losses.GivenUp(live.now), watch_, live, change);
  const auto names_max = static_cast<size_t>(context_.options.chains_per_command);
  for (NameChain& name : watch_.Plan(naming_, state_, live, names_max)) {
    *change.add_names() = std::move(name);
  }
  from_.fences.Decide(live, change);
  AddEnding(live, change);
}

void Membership::AddEnding(const LiveMembers& live, ChangeMembers& change) {
  std::erase_if(ending_, [&](uint32_t chain) {
    const ChainRecord* known = state_.FindChain(chain);
    return known == nullptr || !known->config().named().opened() ||
           NameAgain(state_, chain, live, change);
  });
}

}  // namespace storpool::metadata
