#include "lib/node/leases.h"

#include <algorithm>

#include "lib/base/limits.h"
#include "lib/base/reactor_address.h"
#include "lib/node/chain_table.h"
#include "lib/node/peer_links.h"

namespace storpool::node {
namespace {

// Reads that come at least this often find a lease.
constexpr Duration kWantedAfterRead = Duration::Millis(4 * kLeaseMs);

}  // namespace

Leases::Leases(Services& services, ChainTable& chains, const PeerLinks& links,
               bool clock_may_stand_still)
    : services_(services),
      chains_(chains),
      links_(links),
      clock_may_stand_still_(clock_may_stand_still),
      holder_(Duration::Millis(kLeaseMs)),
      refresh_(services.reactor, [this] { Refresh(); }),
      ask_(services.reactor, [this] { AskDue(); }) {}

std::optional<ReactorId> Leases::ReactorOf(DiskId disk) const {
  return chains_.DiskHere(disk) != nullptr ? services_.id() : links_.ReactorOf(disk);
}

// A disconnected disk may be open on another reactor by now, which new promises of its former
// reactor do not bind.
Instant Leases::CoveredUntil(DiskId member) const {
  if (chains_.DiskHere(member) != nullptr) return holder_.CoveredUntil(Key(services_.id()));
  if (const link::Connection* link = links_.Find(member)) {
    return holder_.CoveredUntil(Key(ReactorId::Of(link->peer())));
  }
  const auto last = last_cover_.find(member);
  return last == last_cover_.end() ? Instant() : last->second;
}

// Here and in NameAgainst, safety does not depend on knowing which reactor of its node has the
// tail.
Instant Leases::PromisedUntil(DiskId tail) const {
  const std::optional<ReactorId> reactor = ReactorOf(tail);
  Instant until;
  for (uint32_t index = 0; reactor && index < kNodeReactorsMax; ++index) {
    until = std::max(until, granter_.PromisedUntil(Key({reactor->node, index})));
  }
  return until;
}

Duration Leases::LongestLease() const { return Duration::Millis(kLeaseMs + kLeaseMarginMs); }

void Leases::NameAgainst(DiskId tail, ChainId chain, Epoch epoch) {
  const std::optional<ReactorId> reactor = ReactorOf(tail);
  for (uint32_t index = 0; reactor && index < kNodeReactorsMax; ++index) {
    granter_.NameAgainst(Key({reactor->node, index}), chain, epoch);
  }
}

wire::PromiseAnswer Leases::OnRequest(ReactorId reactor, const wire::PromiseRequest& request) {
  // It came in this turn: who asked counts from later than the turn's beginning.
  return granter_.OnRequest(Key(reactor), request, services_.reactor.clock().Now());
}

void Leases::OnAnswer(ReactorId reactor, const wire::PromiseAnswer& answer) {
  holder_.OnAnswer(Key(reactor), answer);
  for (const wire::NamedChain& named : answer.named) {
    for (ChainHost* host : chains_.all()) {
      if (host->chain() != named.chain) continue;
      host->Step(
          [](chain::Replica& r, Instant now, chain::Effects& out) { r.OnPromise(now, out); });
    }
  }
}

void Leases::OnRead() {
  if (clock_may_stand_still_) return;
  const Instant now = services_.reactor.Now();
  const bool paused = wanted_until_ <= now;
  wanted_until_ = now + kWantedAfterRead;
  if (paused) AskDue();
}

void Leases::Refresh() {
  asked_.clear();
  for (const ChainHost* host : chains_.all()) {
    const model::ChainConfig& config = host->replica().config().named;
    if (!config.opened || !host->is_tail()) continue;
    for (const model::Member& m : config.members) {
      if (m.role != model::Role::kServing || m.disk == host->disk().id()) continue;
      const std::optional<ReactorId> reactor = ReactorOf(m.disk);
      if (reactor) asked_.insert(*reactor);
    }
  }
  AskDue();
}

void Leases::AskDue() {
  const Instant now = services_.reactor.Now();
  if (wanted_until_ <= now) return ask_.Stop();
  Instant next = Instant::Max();
  for (ReactorId reactor : asked_) {
    const bool here = reactor == services_.id();  // another disk of this node serves too
    link::Connection* link = links_.Find(reactor);
    if (!here && link == nullptr) continue;  // OnPeerReady comes back to it
    if (holder_.NextAsk(Key(reactor)) <= now) {
      const wire::PromiseRequest request = holder_.Ask(Key(reactor), now);
      if (here) {
        OnAnswer(reactor, OnRequest(reactor, request));
      } else {
        link->Send(request);
      }
    }
    next = std::min(next, holder_.NextAsk(Key(reactor)));
  }
  if (next == Instant::Max()) {
    ask_.Stop();
  } else {
    ask_.StartAt(next);
  }
}

}  // namespace storpool::node
