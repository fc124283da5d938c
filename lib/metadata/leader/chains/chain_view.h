// One chain and the facts about its disks, as naming looks at them. Pure, for the length of a plan.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/chain_company.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

// The facts of this moment.
struct LiveMembers {
  Instant now;
  std::set<uint32_t> present;         // disks whose node is connected and was heard just now
  std::set<uint32_t> lost;            // disks that go out with the same command
  std::set<uint32_t> turns;           // chains that may begin or end a move (relocation.h)
  ChainCompany company;               // who can serve together
  const LiveView* reports = nullptr;  // what disks have said about their copies
};

bool HasMember(const std::vector<ChainMember>& members, uint32_t disk);
std::vector<ChainMember> ServingMembers(const ChainConfig& config);

struct ChainView {
  const State& state;
  const LiveMembers& live;
  const ChainRecord& record;

  const ChainConfig& named() const { return record.config().named(); }
  const ChainConfig& last_opened() const { return record.config().last_opened(); }

  // Of one disk.
  bool Known(uint32_t disk) const { return state.FindDisk(disk) != nullptr; }
  const DiskRecord* Up(uint32_t disk) const;  // nullptr if it is not, or is going out now
  bool Present(uint32_t disk) const { return Up(disk) != nullptr && live.present.contains(disk); }
  bool Usable(const ChainMember& m) const;  // up, with the store that it had
  bool SameLife(uint32_t disk) const;       // as when the newest config was named (5.3b)
  // A former member that may serve on: same store, and not damaged since (4.2).
  bool MayServe(const ChainMember& m) const;
  bool Desired(uint32_t disk) const;
  bool Arriving(uint32_t disk) const;

  // Of the chain.
  bool HasTurn() const { return live.turns.contains(named().chain()); }
  bool AllDesired(const std::vector<ChainMember>& serving) const;

  // Of these those that have to leave so that the others, and clients, hear each other.
  std::set<uint32_t> Leaving(const std::vector<ChainMember>& serving) const;
  // Whether it can serve beside them, as far as that goes.
  bool Hears(uint32_t disk, const std::vector<ChainMember>& serving) const;

  // Serving members in the order of placement: whoever is to be replaced stands where those will
  // that are to come; more than are wanted stand before the tail, which reads. Whom clients do not
  // hear stands in the middle.
  std::vector<ChainMember> InOrder(const std::vector<ChainMember>& serving) const;
  bool InOrderNow(const std::vector<ChainMember>& serving) const;
  // Clients wait for an end of the chain, and another order would help.
  bool WaitsForOrder(const std::vector<ChainMember>& serving) const;

  // Serving members in their order, then `others`, as a name.
  NameChain Make(const std::vector<ChainMember>& serving,
                 const std::vector<ChainMember>& others) const;

 private:
  uint32_t table() const { return ChainId::FromRaw(named().chain()).table().value(); }
  uint32_t NodeOf(uint32_t disk) const;
  NodeSet NodesOf(const std::vector<ChainMember>& members) const;
  bool IsUnheard(const ChainMember& m) const {
    return live.company.IsAvoidedAtEnds(table(), NodeOf(m.disk()));
  }
  size_t PlaceNow(uint32_t disk) const;
};

}  // namespace storpool::metadata
