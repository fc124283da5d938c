#include "lib/placement/planner.h"

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <tuple>

#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/placement/few_fault_sets.h"

namespace storpool::placement {
namespace {

bool Has(const std::vector<DiskId>& disks, DiskId id) {
  return std::ranges::find(disks, id) != disks.end();
}

// Nothing of the chain is there.
bool IsNew(const Chain& chain, DiskId disk) {
  return !Has(chain.serving, disk) && !Has(chain.partial, disk);
}

}  // namespace

// What stays of a chain, and where; the rest of the row is to be found.
struct Planner::Choice {
  std::array<std::optional<DiskId>, kReplicationMax> at;
  uint32_t serving = 0;     // that stay
  uint32_t partial = 0;     // that stay
  uint32_t strangers = 0;   // that stay though they should not: nothing else can be had
  uint64_t fullest = 0;     // of the disks that are left
  uint32_t ends_moved = 0;  // head or tail that is another one
  uint32_t inversions = 0;  // pairs whose order changed

  // The better one is lower.
  auto Key() const {
    return std::tuple(-int{static_cast<int>(serving)}, -int{static_cast<int>(partial)}, strangers,
                      ~fullest, ends_moved, inversions, at);
  }
};

Planner::Planner(const std::vector<Disk>& disks, const Policy& policy,
                 const std::vector<Chain>& chains, const std::map<DiskId, Load>& elsewhere,
                 Ties ties)
    : policy_(policy),
      chains_(chains),
      spread_(disks, policy, elsewhere, ties),
      has_few_fault_sets_(HasTooFewFaultSets(spread_, policy.replication)) {
  SP_CHECK(policy.replication >= 1 && policy.replication <= kReplicationMax);
}

bool Planner::KeepsRules(const Row& row) const {
  if (row.size() != policy_.replication) return false;
  std::vector<std::string> domains;
  for (size_t i = 0; i < row.size(); ++i) {
    if (!spread_.MayStay(row[i], PartAt(i, row.size()))) return false;
    std::string domain = DomainOf(*spread_.Find(row[i]), policy_.apart);
    if (std::ranges::find(domains, domain) != domains.end()) return false;
    domains.push_back(std::move(domain));
  }
  return spread_.Spans(row);
}

size_t Planner::Right(const Row& row) const {
  size_t right = 0;
  if (row.size() != policy_.replication) return 0;
  for (size_t i = 0; i < row.size(); ++i) {
    right += spread_.MayStay(row[i], PartAt(i, row.size()));
  }
  return right;
}

bool Planner::Stands(const Chain& chain) const {
  if (!KeepsRules(chain.wanted)) return false;
  const bool begun =
      std::ranges::any_of(chain.wanted, [&](DiskId d) { return Has(chain.partial, d); });
  return begun || std::ranges::all_of(chain.wanted, [&](DiskId d) { return !IsNew(chain, d); });
}

void Planner::Judge(const Chain& chain, const std::vector<DiskId>& members, Choice& c) const {
  Row kept;
  for (size_t i = 0; i < policy_.replication; ++i) {
    if (const std::optional<DiskId> disk = c.at[i]) kept.push_back(*disk);
  }
  for (DiskId d : kept) {
    c.serving += Has(chain.serving, d);
    c.partial += !Has(chain.serving, d) && Has(chain.partial, d);
  }
  for (DiskId d : members) {
    if (!Has(kept, d)) c.fullest = std::max(c.fullest, spread_.Fullness(d));
  }
  const auto& now = chain.serving;
  if (!now.empty()) {
    c.ends_moved =
        uint32_t{c.at[policy_.replication - 1] != now.back()} + uint32_t{c.at[0] != now.front()};
  }
  const auto rank = [&](DiskId d) { return std::ranges::find(now, d) - now.begin(); };
  for (size_t i = 0; i < kept.size(); ++i) {
    for (size_t k = i + 1; k < kept.size(); ++k) c.inversions += rank(kept[i]) > rank(kept[k]);
  }
}

void Planner::Enumerate(const Chain& chain, const std::vector<DiskId>& members, bool strangers,
                        size_t position, Choice choice, std::vector<Choice>& all) const {
  if (position == policy_.replication) {
    Judge(chain, members, choice);
    all.push_back(choice);
    return;
  }
  Enumerate(chain, members, strangers, position + 1, choice, all);  // found elsewhere
  for (DiskId d : members) {
    const bool may = spread_.MayStay(d, PartAt(position, policy_.replication));
    if (!may && !strangers) continue;
    const Disk* disk = spread_.Find(d);
    const bool clash = std::ranges::any_of(choice.at, [&](const std::optional<DiskId>& other) {
      if (!other) return false;
      const Disk* there = spread_.Find(*other);
      return *other == d ||
             (disk != nullptr && there != nullptr && spread_.Domain(d) == spread_.Domain(*other));
    });
    if (clash) continue;
    Choice with = choice;
    with.at[position] = d;
    with.strangers += !may;
    Enumerate(chain, members, strangers, position + 1, with, all);
  }
}

// The way with the fewest bytes; of those the one that empties the fullest disk, then the one that
// changes least.
std::optional<Row> Planner::Best(const Chain& chain, bool strangers) const {
  std::vector<DiskId> members = chain.serving;
  for (DiskId d : chain.partial) {
    if (!Has(members, d)) members.push_back(d);
  }
  for (DiskId d : chain.wanted) {
    if (strangers && !Has(members, d)) members.push_back(d);
  }
  std::vector<Choice> all;
  Enumerate(chain, members, strangers, 0, {}, all);
  std::ranges::sort(all, [](const Choice& a, const Choice& b) { return a.Key() < b.Key(); });
  // While a site is lost, its chains keep one place there, and get a second copy elsewhere.
  if (policy_.sites > 1) std::ranges::stable_sort(all, {}, &Choice::strangers);
  std::vector<DiskId> barred = chain.barred;
  barred.insert(barred.end(), members.begin(), members.end());  // they stay where they are, or go
  for (const Choice& choice : all) {
    std::array<Disk, kReplicationMax> unknown;
    std::vector<const Disk*> row(policy_.replication, nullptr);
    for (size_t i = 0; i < row.size(); ++i) {
      const std::optional<DiskId> disk = choice.at[i];
      if (!disk) continue;
      unknown[i].id = *disk;
      row[i] = spread_.Find(*disk);
      if (row[i] == nullptr) row[i] = &unknown[i];
    }
    if (!spread_.Complete(row, barred)) continue;
    Row ids;
    for (const Disk* d : row) ids.push_back(d->id);
    return ids;
  }
  return std::nullopt;
}

// What was planned before, and has not begun, needs no more bytes than `best`; or it relieves
// somebody.
bool Planner::AsGood(const Chain& chain, const Row& best) {
  const auto there = [&](const Row& row) {
    return std::ranges::count_if(row, [&](DiskId d) { return !IsNew(chain, d); });
  };
  if (there(best) <= there(chain.wanted)) return true;
  spread_.Add(best);
  const bool relieves = std::ranges::any_of(best, [&](DiskId from) {
    return !Has(chain.wanted, from) && std::ranges::any_of(chain.wanted, [&](DiskId to) {
      return !Has(best, to) && spread_.Relieves(from, to, Margin::kNarrow);
    });
  });
  spread_.Remove(best);
  return relieves;
}

void Planner::Decide(size_t i) {
  const Chain& chain = chains_[i];
  spread_.Remove(plan_.rows[i]);
  std::optional<Row> best = Best(chain, false);
  if (!best) {
    if (plan_.stuck++ == 0) plan_.missing = spread_.Missing();
    if (has_few_fault_sets_ && chain.wanted.size() == policy_.replication) {
      best = BestWithFewFaultSets(spread_, chain);
    } else {
      best = Best(chain, true);
      if (best && Right(chain.wanted) >= Right(*best)) best.reset();
    }
  }
  if (best) plan_.rows[i] = *best;
  spread_.Add(plan_.rows[i]);
  TakeRoom(i);
}

void Planner::TakeRoom(size_t i) {
  for (DiskId d : plan_.rows[i]) {
    if (IsNew(chains_[i], d)) spread_.TakeRoom(d);
  }
}

// A move that was planned, and has not begun, goes on unless the chain may stay where it is and
// nobody is worse off.
bool Planner::Cancel(size_t i) {
  const Chain& chain = chains_[i];
  Row& row = plan_.rows[i];
  spread_.Remove(row);
  const std::optional<Row> best = Best(chain, false);
  const bool cancel = best && !AsGood(chain, *best);
  if (cancel) {
    for (DiskId d : row) {
      if (IsNew(chain, d)) spread_.GiveRoom(d);
    }
    row = *best;
    TakeRoom(i);
  }
  spread_.Add(row);
  return cancel;
}

bool Planner::IsNewOn(size_t i, DiskId disk) const { return IsNew(chains_[i], disk); }

bool Planner::IsMoving(size_t i) const {
  return std::ranges::any_of(plan_.rows[i], [&](DiskId d) { return IsNewOn(i, d); });
}

bool Planner::AtRest(size_t i) const {
  return KeepsRules(plan_.rows[i]) &&
         std::ranges::none_of(plan_.rows[i], [&](DiskId d) { return Has(chains_[i].partial, d); });
}

bool Planner::MayMove(size_t i, DiskId from, DiskId to) const {
  const Row& row = plan_.rows[i];
  for (size_t k = 0; k < row.size(); ++k) {
    const bool fits = row[k] == from ? spread_.InGroup(to, PartAt(k, row.size()))
                                     : spread_.Domain(row[k]) != spread_.Domain(to);
    if (!fits) return false;
  }
  return !Has(chains_[i].barred, to) && spread_.Spans(row, from, to);
}

void Planner::Move(size_t i, DiskId from, DiskId to) {
  Row& row = plan_.rows[i];
  spread_.Remove(row);
  if (IsNewOn(i, from)) spread_.GiveRoom(from);
  std::ranges::replace(row, from, to);
  if (IsNewOn(i, to)) spread_.TakeRoom(to);
  spread_.Add(row);
}

std::vector<const Disk*> Planner::Targets(DiskId from, Margin margin) const {
  std::vector<const Disk*> targets;
  for (Part part : {Part::kHead, Part::kAll, Part::kTail}) {
    if (part != Part::kHead && spread_.Of(part) == spread_.Of(Part::kHead)) continue;
    for (const Disk* d : spread_.Of(part)) {
      if (spread_.MayTake(*d) && d->id != from && spread_.Relieves(from, d->id, margin)) {
        targets.push_back(d);
      }
    }
  }
  std::ranges::sort(targets, {},
                    [&](const Disk* d) { return std::pair(spread_.Fullness(d->id), d->id); });
  return targets;
}

// The head never trades places with the tail, so that spreading heads cannot undo that of tails.
bool Planner::SwapEnd(size_t i, Part end, Margin margin) {
  Row& row = plan_.rows[i];
  const size_t at = end == Part::kTail ? row.size() - 1 : 0;
  std::optional<size_t> best;
  for (size_t p = 0; p + 1 < row.size(); ++p) {
    const bool may =
        spread_.RelievesEnd(end, row[at], row[p], margin) && spread_.MayStay(row[p], end) &&
        spread_.MayStay(row[at], PartAt(p, row.size())) && spread_.MayTrade(row, at, p);
    if (may && (!best || spread_.RelievesEnd(end, row[*best], row[p], Margin::kNone))) best = p;
  }
  if (!best) return false;
  spread_.Remove(row);
  std::swap(row[*best], row[at]);
  spread_.Add(row);
  return true;
}

bool Planner::SpreadEnds(Part end, Margin margin_if_moving) {
  std::vector<std::pair<size_t, Margin>> resting;
  for (size_t i = 0; i < plan_.rows.size(); ++i) {
    if (AtRest(i)) resting.emplace_back(i, IsMoving(i) ? margin_if_moving : Margin::kWide);
  }
  bool changed = false;
  for (bool swapped = true; swapped;) {
    swapped = false;
    for (const auto& [i, margin] : resting) swapped = SwapEnd(i, end, margin) || swapped;
    changed = changed || swapped;
  }
  return changed;
}

void Planner::Repair() {
  for (const Chain& chain : chains_) {
    plan_.rows.push_back(chain.wanted);
    spread_.Add(chain.wanted);
  }
  std::set<size_t> waiting;
  for (size_t i = 0; i < chains_.size(); ++i) {
    if (!KeepsRules(chains_[i].wanted)) continue;
    TakeRoom(i);
    if (!Stands(chains_[i])) waiting.insert(i);
  }
  for (size_t i = 0; i < chains_.size(); ++i) {
    if (!KeepsRules(chains_[i].wanted)) Decide(i);
  }
  while (std::erase_if(waiting, [&](size_t i) { return Cancel(i); }) > 0) {
  }
}

namespace {

// Rows by disk and by whether the disk has nothing of the chain yet; only those that are at rest.
using Movable = std::map<std::pair<DiskId, bool>, std::set<size_t>>;

// Moves the lowest chain from `from` to the emptiest disk that is better off with it: one that is
// not there yet (`free`), or one that is.
bool MoveLowestChain(Planner& planner, DiskId from, bool free, Movable& movable) {
  const auto mine = movable.find({from, free});
  if (mine == movable.end()) return false;
  for (const Disk* to : planner.Targets(from, free ? Margin::kNone : Margin::kWide)) {
    for (const size_t i : mine->second) {
      if (!planner.MayMove(i, from, to->id) || !planner.AtRest(i)) continue;
      planner.Move(i, from, to->id);
      movable[{to->id, planner.IsNewOn(i, to->id)}].insert(i);
      mine->second.erase(i);
      return true;
    }
  }
  return false;
}

bool BalanceNewTable(Planner& planner) {
  const Spread& spread = planner.spread();
  bool changed = false;
  std::vector<DiskId> disks;
  for (const Row& row : planner.rows()) disks.insert(disks.end(), row.begin(), row.end());
  std::ranges::sort(disks);
  disks.erase(std::unique(disks.begin(), disks.end()), disks.end());
  std::erase_if(disks, [&](DiskId d) { return spread.Find(d) == nullptr; });
  Movable movable;
  for (size_t i = 0; i < planner.rows().size(); ++i) {
    if (!planner.AtRest(i)) continue;
    for (DiskId d : planner.rows()[i]) movable[{d, planner.IsNewOn(i, d)}].insert(i);
  }
  for (bool moved = true; moved;) {
    std::ranges::stable_sort(disks, std::greater(), [&](DiskId d) { return spread.Fullness(d); });
    const auto relieve = [&](bool free) {
      return std::ranges::any_of(
          disks, [&](DiskId d) { return MoveLowestChain(planner, d, free, movable); });
    };
    moved = relieve(/*free=*/true) || relieve(/*free=*/false);
    changed = changed || moved;
  }
  return changed;
}

}  // namespace

Plan PlanNewTable(const std::vector<Disk>& disks, const Policy& policy,
                  const std::vector<Chain>& chains, const std::map<DiskId, Load>& elsewhere) {
  Planner planner(disks, policy, chains, elsewhere, Ties::kFixedOrder);
  planner.Repair();
  for (bool changed = true; changed;) {
    changed = BalanceNewTable(planner);
    changed = planner.SpreadEnds(Part::kTail, Margin::kWide) || changed;
  }
  return planner.Finish();
}

}  // namespace storpool::placement
