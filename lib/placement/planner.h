// The steps of a plan (plan.h): private to placement.
//
// Invariant: PlanNewTable runs when a log is replayed, so its result for a given input never
// changes. It uses every step except the cancelling of moves and the spreading of heads.
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lib/placement/plan.h"
#include "lib/placement/spread.h"

namespace storpool::placement {

class Planner {
 public:
  // All arguments outlive it.
  Planner(const std::vector<Disk>& disks, const Policy& policy, const std::vector<Chain>& chains,
          const std::map<DiskId, Load>& elsewhere, Ties ties);

  // The first step: replaces the mirrors that cannot stay, and cancels moves that are not needed.
  void Repair();
  // Reorders rows until the heads or the tails are even, which copies no data. A row that is moving
  // uses `margin_if_moving`, the others the wide margin. False: nothing was changed.
  bool SpreadEnds(Part end, Margin margin_if_moving);
  Plan Finish() { return std::move(plan_); }

  const Spread& spread() const { return spread_; }
  const std::vector<Row>& rows() const { return plan_.rows; }
  // The disk has nothing of chain `i` yet.
  bool IsNewOn(size_t i, DiskId disk) const;
  // Some disk of row `i` has nothing of the chain yet.
  bool IsMoving(size_t i) const;
  // No move of it has begun, and none of its mirrors is away: it may be planned anew.
  bool AtRest(size_t i) const;
  // Disks that are better off with a chain of `from`, the emptiest first.
  std::vector<const Disk*> Targets(DiskId from, Margin margin) const;
  bool MayMove(size_t i, DiskId from, DiskId to) const;
  void Move(size_t i, DiskId from, DiskId to);

 private:
  struct Choice;

  bool KeepsRules(const Row& row) const;
  size_t Right(const Row& row) const;  // how many stand where they may
  // It leads to where it should, and has begun or nothing moves.
  bool Stands(const Chain& chain) const;
  void Decide(size_t i);
  void TakeRoom(size_t i);
  bool Cancel(size_t i);
  bool AsGood(const Chain& chain, const Row& best);
  std::optional<Row> Best(const Chain& chain, bool strangers) const;
  void Enumerate(const Chain& chain, const std::vector<DiskId>& members, bool strangers,
                 size_t position, Choice choice, std::vector<Choice>& all) const;
  void Judge(const Chain& chain, const std::vector<DiskId>& members, Choice& choice) const;
  bool SwapEnd(size_t i, Part end, Margin margin);

  const Policy& policy_;
  const std::vector<Chain>& chains_;
  Spread spread_;
  const bool has_few_fault_sets_;
  Plan plan_;
};

// As PlanTable, for chains that hold no data. It moves the mirrors of a chain in step, which leaves
// each disk with few peers, so it is not for tables that exist.
Plan PlanNewTable(const std::vector<Disk>& disks, const Policy& policy,
                  const std::vector<Chain>& chains, const std::map<DiskId, Load>& elsewhere);

}  // namespace storpool::placement
