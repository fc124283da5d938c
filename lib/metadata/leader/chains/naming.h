// Which chains need a new name, and which (design 5.5a, 6.8): wanted against actual, asked again
// after every change.
//
// What every planned name keeps: relative to the last opened config; at least one of its serving
// members (R2, 4.3: the last one is never named out); only disks whose node answers now (R21); one
// that an unopened name left out is not serving again before something has opened, unless nobody
// else is left. State checks the same again when it applies the name.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/chains/chain_view.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

struct NamingTimes {
  Duration retry;
  Duration retry_max;
  Duration settle;
};

class NamingMemory {
 public:
  explicit NamingMemory(NamingTimes times) : times_(times) {}

  void OnNamed(uint32_t chain, Instant now);
  void OnOpened(uint32_t chain);
  void OnPromotable(const Promotable& message);
  // The coordinator says that this config never opens: it is named again without these.
  void OnLevelFailed(const LevelFailed& message);
  // A disk came back or went: one that does so again and again is readmitted later and later.
  void OnDiskLost(uint32_t disk, Instant now);
  // Until such a disk may serve again; zero: it may.
  Duration ReadmissionIn(uint32_t disk, Instant now) const;

  // Of these chains; at most `count` names.
  std::vector<NameChain> Plan(const State& state, const LiveMembers& live,
                              const std::set<uint32_t>& chains, size_t count);
  // While it is open only other facts can give it a name, not time alone.
  bool Rests(uint32_t chain) const;

 private:
  struct Chain {
    Instant named_at;
    uint32_t unopened_names = 0;
    std::optional<Instant> waiting_since;  // for members that may have more than those here
    std::map<uint32_t, Promotable> promotable;
    uint32_t failed_epoch = 0;
    std::set<uint32_t> failed;
    std::set<uint32_t> stepped_down;  // of those: they may serve if no other member can
  };
  struct Flaps {
    uint32_t score = 0;
    Instant last;
  };
  std::optional<NameChain> PlanOpened(const ChainView& view, Chain& chain);
  std::optional<NameChain> PlanUnopened(const ChainView& view, Chain& chain);
  std::optional<NameChain> PlanFirst(const ChainView& view, Chain& chain);
  bool RetryDue(const Chain& chain, Instant now) const;
  bool Waited(Chain& chain, Instant now) const;
  // A new member may come, now: it is no move, or its chain has its turn.
  static bool MayJoin(const ChainView& view, uint32_t disk);
  // Members that are replaced leave; true if somebody did.
  static bool LetGo(const ChainView& view, bool change, std::vector<ChainMember>& serving,
                    std::vector<ChainMember>& others, NameChain& left_out);
  bool MayPromote(const ChainView& view, const Chain& chain, const ChainMember& member) const;

  const NamingTimes times_;
  std::map<uint32_t, Chain> chains_;
  std::map<uint32_t, Flaps> flaps_;
};

// Adds an open chain with the members that it has. False if one of them is mute or has another
// store: a name with that one stops the others (R21), it is ejected first.
bool NameAgain(const State& state, uint32_t chain, const LiveMembers& live, ChangeMembers& change);

}  // namespace storpool::metadata
