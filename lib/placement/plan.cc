#include "lib/placement/plan.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "lib/placement/planner.h"
#include "lib/placement/spread.h"

namespace storpool::placement {
namespace {

// Moves mirrors from the fullest disks to the emptiest. Each move lowers the sum of the disks'
// squared loads by capacity, so it ends.
class Rebalancer {
 public:
  Rebalancer(const std::vector<Disk>& disks, Planner& planner) : disks_(disks), planner_(planner) {}

  // Relieves each disk as far as possible. With `only_planned`, it only redirects moves that have
  // not begun, which copies no further data. False: nothing was changed.
  bool Run(bool only_planned) {
    offers_.clear();
    for (size_t i = 0; i < planner_.rows().size(); ++i) {
      if (!planner_.AtRest(i)) continue;
      for (const DiskId disk : planner_.rows()[i]) AddOffer(i, disk);
    }
    std::vector<const Disk*> left;
    left.reserve(disks_.size());
    for (const Disk& disk : disks_) left.push_back(&disk);
    bool changed = false;
    while (!left.empty()) {
      const auto fullest = std::ranges::max_element(
          left, {}, [&](const Disk* disk) { return planner_.spread().Fullness(disk->id); });
      if (Relieve(**fullest, /*planned=*/true) ||
          (!only_planned && Relieve(**fullest, /*planned=*/false))) {
        changed = true;
      } else {
        left.erase(fullest);
      }
    }
    return changed;
  }

 private:
  // The chains that a disk can give away. Each disk has an order of its own: in a common one, the
  // mirrors of a chain would move in step, and each disk would keep the same few peers.
  struct Offers {
    std::set<std::pair<uint64_t, size_t>> chains;
    std::set<DiskId> unfit;  // targets that can take none of them; saves searching again
  };

  void AddOffer(size_t i, DiskId disk) {
    offers_[{disk, planner_.IsNewOn(i, disk)}].chains.emplace(Shuffled(i, disk), i);
  }

  // Gives away one chain that `from` holds, or one that is only `planned` to arrive there.
  bool Relieve(const Disk& from, bool planned) {
    Offers& offers = offers_[{from.id, planned}];
    if (offers.chains.empty()) return false;
    std::vector<const Disk*> targets = planner_.Targets(from.id, planned ? Margin::kNone : margin_);
    // Keeps the mirrors of a chain on reactors of one index (align.h).
    std::ranges::stable_partition(targets,
                                  [&](const Disk* to) { return to->reactor == from.reactor; });
    for (const Disk* to : targets) {
      if (offers.unfit.contains(to->id)) continue;
      const auto offer = std::ranges::find_if(offers.chains, [&](const auto& one) {
        return planner_.MayMove(one.second, from.id, to->id) && planner_.AtRest(one.second);
      });
      if (offer == offers.chains.end()) {
        offers.unfit.insert(to->id);
        continue;
      }
      planner_.Move(offer->second, from.id, to->id);
      AddOffer(offer->second, to->id);
      offers.chains.erase(offer);
      if (!planned) margin_ = Margin::kNarrow;
      return true;
    }
    return false;
  }

  const std::vector<Disk>& disks_;
  Planner& planner_;
  // Only a large difference starts a rebalance. Stopping at the same margin would leave up to a
  // ninth of the space unusable.
  Margin margin_ = Margin::kWide;
  std::map<std::pair<DiskId, bool>, Offers> offers_;  // by disk and `planned`
};

bool IsAnyChainMoving(const Planner& planner) {
  for (size_t i = 0; i < planner.rows().size(); ++i) {
    if (planner.IsMoving(i)) return true;
  }
  return false;
}

}  // namespace

Plan PlanTable(const std::vector<Disk>& disks, const Policy& policy,
               const std::vector<Chain>& chains, const std::map<DiskId, Load>& elsewhere) {
  Planner planner(disks, policy, chains, elsewhere, Ties::kShuffled);
  planner.Repair();
  Rebalancer rebalancer(disks, planner);
  for (bool changed = true; changed;) {
    changed = IsAnyChainMoving(planner) && rebalancer.Run(/*only_planned=*/true);
    changed = rebalancer.Run(/*only_planned=*/false) || changed;
    // Another order is another epoch, except for a chain that moves anyway.
    changed = planner.SpreadEnds(Part::kTail, Margin::kNone) || changed;
    // A table that an earlier release placed stays as it is until it has to move.
    if (IsAnyChainMoving(planner)) {
      changed = planner.SpreadEnds(Part::kHead, Margin::kNone) || changed;
    }
  }
  return planner.Finish();
}

std::map<size_t, Row> PlanExchange(const std::vector<Disk>& disks, const Policy& policy,
                                   const std::vector<Chain>& chains, const Unevenness& sizes) {
  const std::map<DiskId, Load> elsewhere;
  Planner planner(disks, policy, chains, elsewhere, Ties::kShuffled);
  planner.Repair();
  std::map<DiskId, std::set<std::pair<uint64_t, size_t>>> held;  // bytes and chain
  for (size_t i = 0; i < chains.size(); ++i) {
    if (!planner.AtRest(i) || planner.IsMoving(i)) continue;
    for (const DiskId disk : planner.rows()[i]) held[disk].emplace(sizes.chain_bytes[i], i);
  }
  std::vector<std::pair<DiskId, uint64_t>> targets(sizes.space.begin(), sizes.space.end());
  std::ranges::stable_sort(targets, std::greater(), &std::pair<DiskId, uint64_t>::second);
  const auto takes = [&planner](DiskId id) {
    const Disk* disk = planner.spread().Find(id);
    return disk != nullptr && disk->takes;
  };
  for (const DiskId from : sizes.filling | std::views::filter(takes)) {
    for (const auto& [large_bytes, large] : held[from] | std::views::reverse) {
      for (const auto& [to, space_bytes] : targets) {
        if (space_bytes < large_bytes) break;
        if (!takes(to) || !planner.MayMove(large, from, to)) continue;
        for (const auto& [small_bytes, small] : held[to]) {
          if (2 * small_bytes >= large_bytes) break;
          if (!planner.MayMove(small, to, from)) continue;
          planner.Move(large, from, to);
          planner.Move(small, to, from);
          return {{large, planner.rows()[large]}, {small, planner.rows()[small]}};
        }
      }
    }
  }
  return {};
}

}  // namespace storpool::placement
