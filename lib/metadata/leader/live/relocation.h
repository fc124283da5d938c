// Which chains are to lie elsewhere, and which of them may move now (design 5.7, 6.8 to 6.11): what
// is wanted against what is, asked again after every change. Pure.
//
// A move: the chain gets the new member as syncing; it serves; then whoever is replaced leaves
// (naming.h does these steps). What holds: no more than kChainMovesPerDisk moves at a time read
// from or write to one disk, not counting those that are stuck; the most endangered chains come
// first; with the relocator off only disks that are lost are replaced.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

struct RelocationPlan {
  std::vector<ChainDesired> desired;        // rows that change
  std::map<uint32_t, std::string> missing;  // by table: why some of its chains cannot be right
};

// `gone`: disks that are not waited for any more. `present`: disks that answer now.
RelocationPlan PlanRelocation(const State& state, const LiveView& live,
                              const std::set<uint32_t>& gone, const std::set<uint32_t>& present);

// Whether a plan should try to relieve the disk. That begins before operators are warned.
bool NeedsRelief(const DiskRoom& room);

// What becomes of the chains of a disk that is out, once it is no longer waited for.
struct RebuildProspect {
  uint32_t rebuilt = 0;
  uint32_t left = 0;  // no other disk can take them, or no copy is up
  bool is_hopeless() const { return rebuilt == 0 && left > 0; }
};
// By disk, if all disks that are out stay out.
std::map<uint32_t, RebuildProspect> ForecastRebuilds(const State& state, const LiveView& live);

struct RelocationTurn {
  std::set<uint32_t> chains;  // that may take a new member, leave one, or change their order, now
  std::string blocked;        // why one that should move cannot; or empty
};

// `to_move`: all chains of which IsToMove is true. `unopened`: how many have a name that is not
// open.
RelocationTurn TakeTurns(const State& state, const LiveView& live,
                         const std::set<uint32_t>& present, const std::set<uint32_t>& to_move,
                         size_t unopened);

// It is not where it should be: somebody is to arrive, to leave, or to stand elsewhere in the row.
bool IsToMove(const ChainRecord& record);
// A new member of it is being filled.
bool IsMoving(const ChainRecord& record);

// The part of a disk's free space that moves and rebuilds may use.
uint64_t SpaceForMoves(const DiskRoom& room);

uint64_t BytesOfChain(const StoredByChain& stored, uint32_t chain);

// What chains hold, as disks have last reported. Of a disk whose node reports only a total, the
// chains are assumed to be equal.
class ChainSizes {
 public:
  ChainSizes(const State& state, const LiveView& live);
  uint64_t Of(const ChainRecord& record) const;  // one copy, in bytes

 private:
  const LiveView& live_;
  std::map<uint32_t, uint64_t> served_;  // the number of chains, by disk
};

}  // namespace storpool::metadata
