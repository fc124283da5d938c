#include "lib/metadata/leader/chains/naming.h"

#include <algorithm>

#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/control/released_texts.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kFlapsFree = 2;  // a restart or two are nothing special
constexpr Duration kFlapForgotten = Duration::Seconds(600);
constexpr Duration kReadmissionMax = Duration::Seconds(60);

ChainMember Made(uint32_t disk, ChainRole role) {
  ChainMember member;
  member.set_disk(disk);
  member.set_role(role);
  return member;
}

// A mirror that takes no part in the level-out may know that a restarted one has lost writes
// (5.5k). The reports that show it follow each registration at once.
bool AwaitsReports(const ChainView& view) {
  if (view.live.reports == nullptr || view.state.cluster_level() < model::kRecoveryLevel)
    return false;
  bool left_out = !view.record.without().empty(), unreported = false;
  for (const ChainMember& m : LastOpened(view.record).members()) {
    if (m.role() != CHAIN_ROLE_SERVING || !view.Present(m.disk())) continue;
    const DiskRecord& disk = *view.Up(m.disk());
    left_out = left_out || disk.damaged();
    unreported = unreported || !HasReportedCopies(*view.live.reports, disk.disk());
  }
  return left_out && unreported;
}

// Of the `former` mirrors, `preferred` continue as far as their links allow. But a mirror that
// restarted may have been rolled back, so none of those displaces one that kept running (5.5a).
std::vector<ChainMember> WhoContinues(const ChainView& view, std::vector<ChainMember> preferred,
                                      std::vector<ChainMember> former) {
  const auto without_bad_links = [&](std::vector<ChainMember> members) {
    const std::set<uint32_t> leaving = view.Leaving(members);
    std::erase_if(members, [&](const ChainMember& m) { return leaving.contains(m.disk()); });
    return members;
  };
  preferred = without_bad_links(std::move(preferred));
  const LiveView* reports = view.live.reports;
  if (reports == nullptr || view.state.cluster_level() < model::kRecoveryLevel) return preferred;
  const auto kept_running = [&](const ChainMember& m) {
    const Disk& disk = view.Up(m.disk())->disk();
    return view.SameLife(m.disk()) ||
           (HasReportedCopies(*reports, disk) &&
            ReportedCopy(*reports, disk, view.named().chain()) == nullptr);
  };
  if (std::ranges::any_of(preferred, kept_running)) return preferred;
  std::erase_if(former,
                [&](const ChainMember& m) { return !view.Present(m.disk()) || !kept_running(m); });
  return former.empty() ? preferred : without_bad_links(std::move(former));
}

// With the store that it had in the last opened config. The newest name cannot tell: a fence names
// a chain again with the stores of the moment, also that of a disk that was just replaced.
bool HasOpenedStore(const ChainView& view, uint32_t disk) {
  const ChainMember* was = FindMember(view.last_opened(), disk);
  return was != nullptr && view.Usable(*was);
}

// Only responsive members serve, and one of them has served in the last opened config (5.5e).
void CheckContinues(const ChainView& view, const NameChain& name) {
  if (!view.named().opened() && !view.record.config().has_last_opened()) return;
  const ChainConfig& opened = view.named().opened() ? view.named() : view.last_opened();
  const std::vector<ChainMember> served = ServingMembers(opened);
  bool has_former = false;
  for (const ChainMember& m : name.members()) {
    if (m.role() != CHAIN_ROLE_SERVING) continue;
    SP_CHECK(view.Present(m.disk()));
    has_former = has_former || HasMember(served, m.disk());
  }
  SP_CHECK(has_former);
}

}  // namespace

void NamingMemory::OnNamed(uint32_t chain, Instant now) {
  Chain& c = chains_[chain];
  c.named_at = now;
  ++c.unopened_names;
  c.waiting_since.reset();
}

void NamingMemory::OnOpened(uint32_t chain) {
  Chain& c = chains_[chain];
  c.unopened_names = 0;
  c.failed.clear();
  c.promotable.clear();  // reports are of one epoch
}

void NamingMemory::OnPromotable(const Promotable& message) {
  chains_[message.chain()].promotable[message.disk()] = message;
}

void NamingMemory::OnLevelFailed(const LevelFailed& message) {
  Chain& c = chains_[message.chain()];
  if (c.failed_epoch != message.epoch()) {
    c.failed.clear();
    c.stepped_down.clear();
  }
  c.failed_epoch = message.epoch();
  c.failed.insert(message.without_disks().begin(), message.without_disks().end());
  // A member with uncertain chunks fails a level-out only in favour of a better one (4.19).
  if (control::CauseOf(message).reason() != reasons::kStepsDown) return;
  c.stepped_down.insert(message.without_disks().begin(), message.without_disks().end());
}

void NamingMemory::OnDiskLost(uint32_t disk, Instant now) {
  Flaps& flaps = flaps_[disk];
  if (now - flaps.last > kFlapForgotten) flaps.score = 0;
  ++flaps.score;
  flaps.last = now;
}

bool NamingMemory::RetryDue(const Chain& chain, Instant now) const {
  Duration delay = times_.retry;
  for (uint32_t i = 1; i < chain.unopened_names && delay < times_.retry_max; ++i) delay = delay * 2;
  return now - chain.named_at >= std::min(delay, times_.retry_max);
}

bool NamingMemory::Waited(Chain& chain, Instant now) const {
  if (!chain.waiting_since) chain.waiting_since = now;
  return now - *chain.waiting_since >= times_.settle;
}

bool NamingMemory::MayPromote(const ChainView& view, const Chain& chain,
                              const ChainMember& member) const {
  const auto report = chain.promotable.find(member.disk());
  if (report == chain.promotable.end() || !view.Usable(member)) return false;
  if (!view.Present(member.disk())) return false;
  const DiskRecord& disk = *view.Up(member.disk());
  const Promotable& p = report->second;
  if (p.epoch() != view.named().epoch() || p.store() != disk.disk().store() ||
      p.incarnation() != disk.disk().incarnation()) {
    return false;
  }
  return ReadmissionIn(member.disk(), view.live.now) == Duration();
}

Duration NamingMemory::ReadmissionIn(uint32_t disk, Instant now) const {
  const auto flaps = flaps_.find(disk);
  if (flaps == flaps_.end() || flaps->second.score <= kFlapsFree) return {};
  const uint32_t doublings = std::min<uint32_t>(flaps->second.score - kFlapsFree, 6);
  const Duration delay = std::min(Duration::Seconds(int64_t{1} << doublings), kReadmissionMax);
  return std::max(delay - (now - flaps->second.last), Duration());
}

bool NamingMemory::MayJoin(const ChainView& view, uint32_t disk) {
  return !view.Arriving(disk) || view.HasTurn();
}

// Growth before removal (5.7): all that are wanted serve, then the others leave. Of a chain that
// has as many as can serve, one that is to leave makes room in the step that lets a new one serve;
// it keeps everything until that has opened. One of those that served stays in any case (5.5a).
bool NamingMemory::LetGo(const ChainView& view, bool change, std::vector<ChainMember>& serving,
                         std::vector<ChainMember>& others, NameChain& left_out) {
  const auto surplus = [&](const ChainMember& m) { return !view.Desired(m.disk()); };
  const auto formers = [&] {
    return std::ranges::count(serving, CHAIN_ROLE_SERVING, &ChainMember::role);
  };
  const auto leave = [&](std::vector<ChainMember>::iterator who) {
    left_out.add_without(who->disk());
    serving.erase(who);
  };
  bool left = false;
  if (view.AllDesired(serving)) {
    left = std::erase_if(others, surplus) > 0;
    auto who = std::ranges::find_if(serving, surplus);
    while (who != serving.end() && formers() > 1 && (change || left || view.HasTurn())) {
      leave(who);
      left = true;
      who = std::ranges::find_if(serving, surplus);
    }
  }
  while (serving.size() > kReplicationMax) {
    const auto who = std::ranges::find_if(serving, surplus);
    if (who != serving.end() && formers() > 1) {
      leave(who);
    } else {  // its turn comes with the next name
      const auto promoted = std::ranges::find(serving, CHAIN_ROLE_SYNCING, &ChainMember::role);
      others.push_back(*promoted);
      serving.erase(promoted);
    }
    left = true;
  }
  return left;
}

// The newest config is open: is it what it should be?
std::optional<NameChain> NamingMemory::PlanOpened(const ChainView& view, Chain& chain) {
  std::vector<ChainMember> serving, others, staying = ServingMembers(view.named());
  std::erase_if(staying, [&](const ChainMember& m) { return !view.MayServe(m); });
  staying = WhoContinues(view, staying, staying);
  bool change = false, lost = false, unheard = false, someone_stays = false;
  for (const ChainMember& m : view.named().members()) {
    const bool known = view.Known(m.disk());
    const bool dropping = view.state.formers().contains({m.disk(), view.named().chain()});
    if (m.role() == CHAIN_ROLE_SERVING) {
      if (HasMember(staying, m.disk())) {
        serving.push_back(m);
        unheard = unheard || !view.Present(m.disk());
        (view.SameLife(m.disk()) ? someone_stays : change) = true;
        continue;
      }
      change = true;
      lost = lost || known;
      if (known) others.push_back(Made(m.disk(), CHAIN_ROLE_AWAY));
    } else if (!known || dropping) {
      change = true;  // forgotten, also if it is there again: it leaves
    } else if (m.role() == CHAIN_ROLE_SYNCING) {
      const bool promoted = MayPromote(view, chain, m) && view.Hears(m.disk(), staying);
      const bool replaced = view.Present(m.disk()) && !view.Usable(m);  // by another store
      change = change || promoted || replaced;
      (promoted ? serving : others).push_back(m);
    } else {
      // Away and back: it is offered to sync at once (6.8), if the others hear it; another store
      // has base nothing. One that is to leave helps as long as somebody is missing.
      const bool helps = view.Desired(m.disk()) || !view.AllDesired(ServingMembers(view.named()));
      const bool back = helps && view.Present(m.disk()) && view.Hears(m.disk(), staying);
      change = change || back;
      others.push_back(back ? Made(m.disk(), CHAIN_ROLE_SYNCING) : m);
    }
  }
  for (uint32_t disk : view.record.desired()) {
    const bool member = HasMember(serving, disk) || HasMember(others, disk);
    const bool dropping = view.state.formers().contains({disk, view.named().chain()});
    if (member || dropping || !view.Present(disk) || !MayJoin(view, disk)) continue;
    if (!view.Hears(disk, staying)) continue;
    others.push_back(Made(disk, CHAIN_ROLE_SYNCING));
    change = true;
  }
  NameChain left_out;
  change = LetGo(view, change, serving, others, left_out) || change;
  const bool settled = others.empty() && view.AllDesired(serving);
  if (!change && settled && !view.InOrderNow(serving)) change = view.HasTurn();
  change = change || view.WaitsForOrder(serving);
  const bool a_former = std::any_of(serving.begin(), serving.end(), [&](const ChainMember& m) {
    return m.role() == CHAIN_ROLE_SERVING;
  });
  if (!change || !a_former || unheard) {
    if (!change) chain.waiting_since.reset();
    return std::nullopt;
  }
  // All of them restarted, and some are not back: level to what most of them have.
  if (!someone_stays && lost && !Waited(chain, view.live.now)) return std::nullopt;
  NameChain name = view.Make(serving, others);
  *name.mutable_without() = left_out.without();
  return name;
}

// Named and not open: does it still make sense?
std::optional<NameChain> NamingMemory::PlanUnopened(const ChainView& view, Chain& chain) {
  const bool failed_now = chain.failed_epoch == view.named().epoch();
  const auto failed = [&](uint32_t disk) { return failed_now && chain.failed.contains(disk); };
  const std::vector<ChainMember> named = ServingMembers(view.named());
  bool again = RetryDue(chain, view.live.now);
  for (const ChainMember& m : named) {
    again =
        again || !HasOpenedStore(view, m.disk()) || !view.SameLife(m.disk()) || failed(m.disk());
  }
  if (!again && view.Leaving(named).empty()) return std::nullopt;
  const auto& without = view.record.without();
  const auto formers = [&](bool also_left_out) {
    std::vector<ChainMember> result;
    for (const ChainMember& m : view.last_opened().members()) {
      const bool out = std::find(without.begin(), without.end(), m.disk()) != without.end();
      if (m.role() != CHAIN_ROLE_SERVING || !view.MayServe(m) || failed(m.disk())) continue;
      if (also_left_out || !out) result.push_back(m);
    }
    return result;
  };
  std::vector<ChainMember> serving = formers(false);
  if (serving.empty()) serving = formers(true);  // nobody else is left
  for (const ChainMember& m : ServingMembers(view.last_opened())) {
    const bool stepped_down = failed(m.disk()) && chain.stepped_down.contains(m.disk());
    if (serving.empty() && stepped_down && view.MayServe(m)) serving = {m};
  }
  if (serving.empty()) return std::nullopt;  // down, until one returns (5.5e)
  serving = WhoContinues(view, serving, formers(true));
  bool all_restarted = true;
  for (const ChainMember& m : serving) {
    if (!view.Present(m.disk())) return std::nullopt;  // R21: wait until it answers or is ejected
    all_restarted = all_restarted && !view.SameLife(m.disk());
  }
  std::vector<ChainMember> others;
  NameChain left_out;
  bool lost = false;
  for (const ChainMember& m : view.last_opened().members()) {
    if (m.role() != CHAIN_ROLE_SERVING || HasMember(serving, m.disk())) continue;
    left_out.add_without(m.disk());
    if (!view.Known(m.disk())) continue;
    others.push_back(Made(m.disk(), CHAIN_ROLE_AWAY));
    lost = lost || view.Up(m.disk()) == nullptr;
  }
  for (const ChainMember& m : view.named().members()) {
    if (HasMember(serving, m.disk()) || HasMember(others, m.disk()) || !view.Known(m.disk())) {
      continue;
    }
    const bool promoted = m.role() == CHAIN_ROLE_SERVING && HasOpenedStore(view, m.disk()) &&
                          view.Present(m.disk()) && view.SameLife(m.disk()) && !failed(m.disk()) &&
                          view.Hears(m.disk(), serving);
    if (promoted && serving.size() < kReplicationMax) {
      serving.push_back(m);
    } else {
      others.push_back(m.role() == CHAIN_ROLE_SERVING ? Made(m.disk(), CHAIN_ROLE_SYNCING) : m);
    }
  }
  // Those who should leave may be all that served: they do when it is open.
  const auto is_named = [&](const ChainMember& m) { return HasMember(named, m.disk()); };
  if (!again && serving.size() == named.size() && std::ranges::all_of(serving, is_named)) {
    return std::nullopt;
  }
  if (all_restarted && lost && !Waited(chain, view.live.now)) return std::nullopt;
  NameChain name = view.Make(serving, others);
  *name.mutable_without() = left_out.without();
  return name;
}

// A chain that was never opened holds nothing: any of its disks may begin.
std::optional<NameChain> NamingMemory::PlanFirst(const ChainView& view, Chain& chain) {
  const std::vector<ChainMember> named = ServingMembers(view.named());
  bool broken = !view.Leaving(named).empty();
  for (const ChainMember& m : named) {
    broken = broken || !view.Usable(m) || !view.SameLife(m.disk());
  }
  if (!broken && !RetryDue(chain, view.live.now)) return std::nullopt;
  std::vector<ChainMember> serving, others;
  bool missing = false;
  for (uint32_t disk : view.record.desired()) {
    if (!view.Known(disk)) continue;
    if (view.Present(disk)) {
      serving.push_back(Made(disk, CHAIN_ROLE_SERVING));
    } else {
      missing = true;
      if (view.Up(disk) != nullptr) return std::nullopt;  // R21
      others.push_back(Made(disk, CHAIN_ROLE_SYNCING));
    }
  }
  if (serving.empty() || (missing && !Waited(chain, view.live.now))) return std::nullopt;
  for (uint32_t disk : view.Leaving(serving)) {
    std::erase_if(serving, [&](const ChainMember& m) { return m.disk() == disk; });
    others.push_back(Made(disk, CHAIN_ROLE_SYNCING));
  }
  return view.Make(serving, others);
}

bool NamingMemory::Rests(uint32_t chain) const {
  const auto known = chains_.find(chain);
  return known == chains_.end() ||
         (!known->second.waiting_since && known->second.promotable.empty());
}

std::vector<NameChain> NamingMemory::Plan(const State& state, const LiveMembers& live,
                                          const std::set<uint32_t>& chains, size_t count) {
  std::vector<NameChain> names;
  for (uint32_t raw : chains) {
    if (names.size() >= count) break;
    const ChainRecord* known = state.FindChain(raw);
    if (known == nullptr) continue;
    const ChainRecord& record = *known;
    Chain& chain = chains_[raw];
    const NamedConfig& config = record.config();
    if (!config.named().opened() && chain.unopened_names == 0) {  // named by an earlier leader
      chain.named_at = live.now;
      chain.unopened_names = 1;
    }
    const ChainView view{state, live, record};
    if (AwaitsReports(view)) continue;
    std::optional<NameChain> name;
    if (config.named().opened()) {
      name = PlanOpened(view, chain);
    } else if (config.has_last_opened()) {
      name = PlanUnopened(view, chain);
    } else {
      name = PlanFirst(view, chain);
    }
    if (!name) continue;
    CheckContinues(view, *name);
    names.push_back(*std::move(name));
  }
  return names;
}

bool NameAgain(const State& state, uint32_t chain, const LiveMembers& live, ChangeMembers& change) {
  const ChainView view{state, live, *state.FindChain(chain)};
  const ChainConfig& config = view.named();
  const bool heard = std::ranges::all_of(config.members(), [&](const ChainMember& m) {
    return m.role() != CHAIN_ROLE_SERVING || (view.Present(m.disk()) && view.Usable(m));
  });
  const bool is_named = std::ranges::any_of(
      change.names(), [&](const NameChain& name) { return name.chain() == chain; });
  if (!heard || !config.opened() || is_named) return false;
  NameChain& name = *change.add_names();
  name.set_chain(chain);
  name.set_based_on(config.epoch());
  *name.mutable_members() = config.members();
  return true;
}

}  // namespace storpool::metadata
