#include "lib/node/chain_host.h"

#include <utility>
#include <variant>

#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {

ChainHost::ChainHost(Services& services, const ChainContext& context, DiskHost& disk,
                     const ChainRecord& record, std::optional<model::NamedConfig> config)
    : services_(services),
      context_(context),
      disk_(disk),
      chain_(record.chain),
      replica_(record, std::move(config), disk.own(), services.started, context.leases,
               services.pool) {}

bool ChainHost::is_head() const {
  const model::ChainConfig& named = replica_.config().named;
  return !named.members.empty() && named.head().disk == disk_.id();
}

bool ChainHost::is_tail() const {
  const model::ChainConfig& named = replica_.config().named;
  return !named.members.empty() && named.tail().disk == disk_.id();
}

void ChainHost::Run() {
  running_ = true;
  for (size_t i = 0; i < effects_.size(); ++i) {
    // Doing it may add to the list, which moves.
    std::visit([this]<class E>(E& effect) { Do(E(std::move(effect))); }, effects_[i]);
  }
  effects_.Clear();
  running_ = false;
  NoticeConfig();
  NoticeDeadline();
}

void ChainHost::NoticeConfig() {
  const model::ChainConfig& named = replica_.config().named;
  if (named.epoch == seen_epoch_ && named.opened == seen_opened_) return;
  if (std::exchange(seen_epoch_, named.epoch) != named.epoch) commits_.Clear();
  seen_opened_ = named.opened;
  context_.events.OnConfig(chain_, named.epoch);
}

void ChainHost::NoticeDeadline() {
  const Instant at = replica_.next_timer();
  if (at == deadline_) return;
  deadline_ = at;
  context_.chains.OnDeadline(at);
}

void ChainHost::OnTimer() {
  deadline_ = Instant::Max();
  Step([](chain::Replica& r, Instant now, chain::Effects& out) { r.OnTimer(now, out); });
}

void ChainHost::OnDurable(uint64_t position) {
  const size_t count = records_.PopUpTo(position);
  if (count == 0) return;
  durable_record_ += count;
  Step([this](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnDurable(durable_record_, now, out);
  });
}

}  // namespace storpool::node
