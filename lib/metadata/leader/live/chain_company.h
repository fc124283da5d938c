// Which nodes can serve a chain together (design 6.7): mirrors have to hear each other, and clients
// the head and the tail. serving_group.h decides whose needs count. Pure.
//
// Invariants: somebody always stays; nobody leaves whom the chain can do with, as a mirror in the
// middle that only clients do not hear; and who joins by MayJoin is not the next to leave.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "lib/base/limits.h"

namespace storpool::metadata {

using NodePair = std::pair<uint32_t, uint32_t>;  // the lower id first

// Bit N stands for node N.
using NodeSet = uint64_t;
static_assert(kNodeIdMax < 64);
constexpr NodeSet OnlyNode(uint32_t node) { return node <= kNodeIdMax ? NodeSet{1} << node : 0; }
// Not of the empty set.
constexpr uint32_t FirstNode(NodeSet nodes) {
  return static_cast<uint32_t>(std::countr_zero(nodes));
}

// Pairs of nodes that do not hear each other.
class Cuts {
 public:
  void Add(NodeSet ones, NodeSet others);
  // Those that some of `nodes` do not hear.
  NodeSet From(NodeSet nodes) const;
  bool empty() const { return ends_ == 0; }
  bool operator==(const Cuts&) const = default;

 private:
  std::array<NodeSet, kNodeIdMax + 1> from_ = {};
  NodeSet ends_ = 0;
};

class ChainCompany {
 public:
  ChainCompany() = default;
  // The nodes of `group` all hear each other. Any other gives way to them.
  ChainCompany(const Cuts& cuts, NodeSet group) : cuts_(cuts), group_(cuts.empty() ? 0 : group) {}

  // A client of the table does not hear these: they serve in the middle, or not at all.
  void Heed(uint32_t table, NodeSet nodes) { unheard_[table] |= nodes; }
  // But no chain of the table is left with a single mirror for that: its writes need more. A mirror
  // may stop before the company is decided again.
  void KeepSeveral(uint32_t table) { keep_several_.insert(table); }
  // Such a client counts only for the order, and only in tables in which no client is heeded.
  void Doubt(uint32_t table, NodeSet nodes) { doubted_[table] |= nodes; }

  bool operator==(const ChainCompany&) const = default;
  bool all_well() const { return cuts_.empty() && unheard_.empty() && doubted_.empty(); }
  const Cuts& cuts() const { return cuts_; }
  NodeSet group() const { return group_; }  // empty without cuts
  NodeSet Unheard(uint32_t table) const;
  // It is to serve in the middle of a chain.
  bool IsAvoidedAtEnds(uint32_t table, uint32_t node) const;
  // Of these nodes, which serve a chain, those that the cuts let stay.
  NodeSet Together(NodeSet nodes) const;
  // The same, after also those have left that the table's clients cannot do with.
  NodeSet Staying(uint32_t table, NodeSet nodes) const;
  // Whether `node` can serve beside these, from which nobody has to leave, and keeps none of the
  // group out that is `planned` for the chain.
  bool MayJoin(uint32_t table, uint32_t node, NodeSet nodes, NodeSet planned) const;

 private:
  Cuts cuts_;
  NodeSet group_ = 0;
  std::map<uint32_t, NodeSet> unheard_, doubted_;  // by table
  std::set<uint32_t> keep_several_;
};

}  // namespace storpool::metadata
