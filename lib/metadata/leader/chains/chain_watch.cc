#include "lib/metadata/leader/chains/chain_watch.h"

#include <utility>

#include "lib/metadata/leader/live/relocation.h"

namespace storpool::metadata {
namespace {

constexpr Duration kAllEvery = Duration::Seconds(1);

void Set(std::set<uint32_t>& chains, uint32_t chain, bool belongs) {
  if (belongs) {
    chains.insert(chain);
  } else {
    chains.erase(chain);
  }
}

}  // namespace

void ChainWatch::Start(const State& state) {
  for (const auto& [raw, record] : state.chains()) Take(state, static_cast<uint32_t>(raw));
}

void ChainWatch::Take(const State& state, uint32_t chain) {
  const ChainRecord* record = state.FindChain(chain);
  Set(to_move_, chain, record != nullptr && IsToMove(*record));
  Set(unopened_, chain, record != nullptr && !record->config().named().opened());
  now_.insert(chain);
}

void ChainWatch::OnApplied(const State& state, const Events& events) {
  for (const auto* chains : {&events.named, &events.opened, &events.chains}) {
    for (uint32_t chain : *chains) Take(state, chain);
  }
}

void ChainWatch::OnTick(Instant now) {
  now_.merge(std::exchange(at_tick_, {}));
  if (now - all_at_ < kAllEvery) return;
  all_at_ = now;
  all_ = true;
}

std::vector<NameChain> ChainWatch::Plan(NamingMemory& naming, const State& state,
                                        const LiveMembers& live, size_t count) {
  const uint64_t disks_version = state.SectionVersion("disks");
  if (disks_version != disks_version_ || live.present != present_ || live.lost != lost_ ||
      live.company != company_) {
    disks_version_ = disks_version;
    present_ = live.present;
    lost_ = live.lost;
    company_ = live.company;
    all_ = true;
  }
  if (std::exchange(all_, false)) {
    for (const auto& [raw, record] : state.chains()) now_.insert(static_cast<uint32_t>(raw));
  }
  now_.insert(live.turns.begin(), live.turns.end());
  looks_ += now_.size();
  std::vector<NameChain> names = naming.Plan(state, live, now_, count);
  if (names.size() >= count) return names;  // it has not looked at all
  std::set<uint32_t> looked_at = std::exchange(now_, {});
  for (const NameChain& name : names) {
    now_.insert(name.chain());  // until it is applied
    looked_at.erase(name.chain());
  }
  for (uint32_t chain : looked_at) {
    if (unopened_.contains(chain) || !naming.Rests(chain)) at_tick_.insert(chain);
  }
  return names;
}

}  // namespace storpool::metadata
