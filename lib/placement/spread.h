// How full each disk is with chains of one table, and which disk is next: private to placement.
//
// Loads are compared by capacity. Within a table chains hold about equally much; other tables may
// hold anything, so theirs decide only where this table's do not.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/placement/policy.h"

namespace storpool::placement {

// Its capacity in whole MiB, so that products fit.
uint64_t Weight(const Disk& disk);

// A sort key that is unrelated from one round to the next, and from one disk to the next.
uint64_t Shuffled(uint64_t round, DiskId id);

// How much fuller than another a disk must be to give it something: not at all, a sixteenth, an
// eighth.
enum class Margin { kNone, kNarrow, kWide };

// How Complete chooses among equally full disks. In a fixed order, the same disks meet in row after
// row.
enum class Ties { kFixedOrder, kShuffled };

class Spread {
 public:
  // All arguments outlive it.
  Spread(const std::vector<Disk>& disks, const Policy& policy,
         const std::map<DiskId, Load>& elsewhere, Ties ties = Ties::kFixedOrder);

  // nullptr: it is not known.
  const Disk* Find(DiskId id) const {
    return id.value() < slots_.size() ? slots_[id.value()].disk : nullptr;
  }
  // Of a disk that is known: DomainOf as a number.
  uint32_t Domain(DiskId id) const { return slots_[id.value()].domain; }
  bool InGroup(DiskId id, Part part) const { return groups_[Index(part)].contains(id); }
  // It may stay in that part of a row.
  bool MayStay(DiskId id, Part part) const;
  // Whether the row, with `from` replaced by `to`, meets Policy::spans and the rules on sites.
  bool Spans(const Row& row, DiskId from = {}, DiskId to = {}) const;
  // Only the rules on sites. A nullptr stands for a disk that is yet to be chosen.
  bool FitsSites(const std::vector<const Disk*>& row) const;
  // Whether the row meets those after these two positions have traded places.
  bool MayTrade(Row row, size_t one, size_t other) const;
  const std::vector<const Disk*>& Of(Part part) const { return by_part_[Index(part)]; }

  void Add(const Row& row) { Change(row, 1); }
  void Remove(const Row& row) { Change(row, -1); }
  // A chain of this plan goes to a disk that has nothing of it, or after all does not.
  void TakeRoom(DiskId id) { --SlotOf(id).room; }
  void GiveRoom(DiskId id) { ++SlotOf(id).room; }
  bool MayTake(const Disk& disk) const;

  // Chains by capacity, for comparisons; UINT64_MAX for a disk that is not known.
  uint64_t Fullness(DiskId id) const {
    return Find(id) == nullptr ? UINT64_MAX : slots_[id.value()].fullness;
  }
  // Whether one chain less on `from` and one more on `to` is better.
  bool Relieves(DiskId from, DiskId to, Margin margin) const;
  // The same for heads or tails.
  bool RelievesEnd(Part end, DiskId from, DiskId to, Margin margin) const;

  // Chooses a disk for each position of `row` that has none, of those that may be given more and
  // are not `barred`; false if there is no way.
  bool Complete(std::vector<const Disk*>& row, const std::vector<DiskId>& barred) const;

  // Why a row of `replication` cannot be completed.
  absl::Status Missing() const;

 private:
  struct Slot {
    const Disk* disk = nullptr;  // nullptr: it is not known
    uint32_t domain = 0;
    Load load;
    uint32_t heads = 0;
    uint64_t fullness = 0;
    int64_t room = 0;
  };

  Slot& SlotOf(DiskId id);
  static size_t Index(Part part) { return static_cast<size_t>(part); }
  void Change(const Row& row, int by);
  Load LoadOf(DiskId id) const;
  // Of a row that has nothing yet the tail goes where few tails are; else order can be changed
  // later.
  bool Less(Part part, bool empty, const Disk& a, const Disk& b) const;
  std::vector<const Disk*> Candidates(Part part, bool empty,
                                      const std::vector<DiskId>& barred) const;
  bool Choose(std::vector<const Disk*>& row, const std::vector<size_t>& order, size_t next,
              std::set<std::string>& used, const std::vector<DiskId>& barred) const;

  const Policy& policy_;
  const std::map<DiskId, Load>& elsewhere_;
  const Ties ties_;
  std::vector<Slot> slots_;  // by id: a plan for hundreds of disks looks at them millions of times
  std::map<std::string, uint32_t> domains_;
  std::array<std::set<DiskId>, 3> groups_;
  std::array<std::vector<const Disk*>, 3> by_part_;  // disks of the group that are known
};

}  // namespace storpool::placement
