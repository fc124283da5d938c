#include "lib/placement/even.h"

#include <algorithm>
#include <array>
#include <set>
#include <tuple>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/placement/planner.h"
#include "lib/placement/row_order.h"
#include "lib/placement/spread.h"

namespace storpool::placement {
namespace {

// Over all tables. Each chain costs its disks memory, and records when members or sessions change.
constexpr uint64_t kChainsPerDisk = 256;

uint32_t ChainsOn(DiskId id, const std::map<DiskId, Load>& load) {
  const auto it = load.find(id);
  return it == load.end() ? 0 : it->second.chains;
}

// Deals out row after row, each to the disks whose turn it is by their capacity.
class Dealer {
 public:
  Dealer(const Spread& spread, uint32_t replication, const std::map<DiskId, Load>& elsewhere)
      : spread_(spread), replication_(replication), elsewhere_(elsewhere) {
    for (size_t position = 0; position < replication; ++position) {
      for (const Disk* d : spread.Of(PartAt(position, replication))) {
        if (spread.MayTake(*d)) waiting_[position].insert(TurnOf(d->id));
      }
    }
  }

  // False: the groups have no row.
  bool Deal(Row& row) {
    row.resize(replication_);
    if (!ChooseBefore(replication_, row)) return false;
    for (DiskId id : row) Give(id, chains_[id] + 1);
    return true;
  }

  // The last rows may have passed disks over, because they were of one domain: those take the place
  // of fuller ones. False: nothing was to be changed.
  bool Mend(Row& row) {
    bool changed = false;
    for (size_t position = 0; position < row.size(); ++position) {
      const DiskId from = row[position];
      const uint64_t now = ShareOf(from, chains_[from]);
      for (const Turn& turn : waiting_[position]) {
        if (std::get<0>(turn) >= now) break;
        const DiskId to = std::get<DiskId>(turn);
        const auto is_in_the_way = [&](DiskId other) {
          return other != from && spread_.Domain(other) == spread_.Domain(to);
        };
        if (std::ranges::any_of(row, is_in_the_way) || !spread_.Spans(row, from, to)) continue;
        row[position] = to;
        Give(from, chains_[from] - 1);
        Give(to, chains_[to] + 1);
        changed = true;
        break;
      }
    }
    return changed;
  }

 private:
  using Turn = std::tuple<uint64_t, uint64_t, DiskId>;  // the lowest is next

  uint64_t ShareOf(DiskId id, uint64_t chains) const {
    return (chains << 40) / Weight(*spread_.Find(id));
  }

  void Give(DiskId id, uint32_t chains) {
    const Turn before = TurnOf(id);
    chains_[id] = chains;
    for (std::set<Turn>& waiting : waiting_) {
      if (waiting.erase(before) > 0) waiting.insert(TurnOf(id));
    }
  }

  // Equal disks come in another order each round: so a disk shares its chains with many others,
  // which share its work when it fails, and what is left over goes to others in each table.
  Turn TurnOf(DiskId id) {
    const uint64_t chains = chains_[id];
    const uint64_t round = chains + ChainsOn(id, elsewhere_);
    return {ShareOf(id, chains + 1), Shuffled(round, id), id};
  }

  // From the tail to the head; the positions from `end` on are chosen.
  bool ChooseBefore(size_t end, Row& row) const {
    if (end == 0) return spread_.Spans(row);
    std::set<uint32_t> passed;  // domains: where one disk leads to no row, none does
    std::vector<const Disk*> chosen(row.size());
    for (size_t i = end; i < row.size(); ++i) {
      passed.insert(spread_.Domain(row[i]));
      chosen[i] = spread_.Find(row[i]);
    }
    if (!spread_.FitsSites(chosen)) return false;
    for (const auto& [share, lot, id] : waiting_[end - 1]) {
      if (!passed.insert(spread_.Domain(id)).second) continue;
      row[end - 1] = id;
      if (ChooseBefore(end - 1, row)) return true;
    }
    return false;
  }

  const Spread& spread_;
  const uint32_t replication_;
  const std::map<DiskId, Load>& elsewhere_;
  std::map<DiskId, uint32_t> chains_;
  std::array<std::set<Turn>, kReplicationMax> waiting_;  // by position
};

}  // namespace

uint32_t ChainsForTable(const std::vector<Disk>& disks, const Policy& policy,
                        const std::map<DiskId, Load>& elsewhere) {
  SP_CHECK(policy.replication >= 1 && policy.replication <= kReplicationMax);
  const Spread spread(disks, policy, elsewhere);
  std::set<DiskId> used;
  for (size_t position = 0; position < policy.replication; ++position) {
    for (const Disk* d : spread.Of(PartAt(position, policy.replication))) used.insert(d->id);
  }
  const uint64_t count = used.size();
  uint64_t there = 0;
  for (DiskId id : used) there += ChainsOn(id, elsewhere);
  const auto is_enough = [&](uint64_t chains) {
    const uint64_t mirrors = chains * policy.replication;
    if (mirrors < kEvenFrom * count) return false;  // room would be lost
    const bool ends_even = chains >= kEvenFrom * count || chains % count == 0;
    return ends_even || there + 2 * mirrors > kChainsPerDisk * count;
  };
  uint32_t chains = kChainsPerTableFirst;
  while (chains < kChainsPerTableMax && !is_enough(chains)) chains *= 2;
  return chains;
}

absl::StatusOr<std::vector<Row>> FillEvenly(const std::vector<Disk>& disks, const Policy& policy,
                                            uint32_t chains,
                                            const std::map<DiskId, Load>& elsewhere) {
  SP_CHECK(policy.replication >= 1 && policy.replication <= kReplicationMax);
  const Spread spread(disks, policy, elsewhere);
  Dealer dealer(spread, policy.replication, elsewhere);
  std::vector<Row> rows(chains);
  for (Row& row : rows) {
    if (!dealer.Deal(row)) return spread.Missing();
  }
  for (bool changed = true; changed;) {
    changed = false;
    for (Row& row : rows) changed = dealer.Mend(row) || changed;
  }
  OrderRows(spread, rows);
  // What the relocator would change at once, where disks or domains are unequal, is changed now.
  std::vector<Chain> dealt;
  dealt.reserve(rows.size());
  for (const Row& row : rows) dealt.push_back({row, row, {}, {}});
  return PlanNewTable(disks, policy, dealt, elsewhere).rows;
}

}  // namespace storpool::placement
