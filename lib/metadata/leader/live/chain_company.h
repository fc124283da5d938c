// Which nodes can serve a chain together (design 6.7): mirrors have to hear each other, and clients
// the head and the tail. Pure.
//
// Invariants: somebody always stays; nobody leaves whom the chain can do with, as a mirror in the
// middle that only clients do not hear; and who joins by MayJoin is not the next to leave.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

namespace storpool::metadata {

using NodePair = std::pair<uint32_t, uint32_t>;  // the lower id first

class ChainCompany {
 public:
  ChainCompany() = default;
  // `apart`: nodes that do not hear each other. `unheard`: by table, nodes that some client of its
  // volumes does not hear. `cut_off`: nodes that serve only where no others can (site_cuts.h).
  ChainCompany(std::set<NodePair> apart, std::map<uint32_t, std::set<uint32_t>> unheard,
               std::set<uint32_t> cut_off = {})
      : apart_(std::move(apart)), unheard_(std::move(unheard)), cut_off_(std::move(cut_off)) {}

  bool operator==(const ChainCompany&) const = default;
  bool all_well() const {
    return apart_.empty() && unheard_.empty() && cut_off_.empty() && doubted_.empty();
  }
  // A restricted host says that it does not hear the node. That counts only for the order, and only
  // in tables that have no complaint of a full member.
  void Doubt(uint32_t table, uint32_t node) {
    if (!unheard_.contains(table)) doubted_[table].insert(node);
  }
  // It is to serve in the middle of a chain.
  bool IsAvoidedAtEnds(uint32_t table, uint32_t node) const;
  bool IsCutOff(uint32_t node) const { return cut_off_.contains(node); }
  // Clients do not hear it: it serves in the middle, or not at all.
  bool IsUnheard(uint32_t table, uint32_t node) const;
  // Of these nodes, which serve a chain of the table, those that have to leave it.
  std::set<uint32_t> WhoLeaves(uint32_t table, const std::set<uint32_t>& nodes) const;
  // Whether `node` can serve beside these, from which nobody has to leave.
  bool MayJoin(uint32_t table, uint32_t node, const std::set<uint32_t>& nodes) const;

 private:
  bool Apart(uint32_t one, uint32_t other) const;
  size_t Heard(uint32_t table, const std::set<uint32_t>& nodes) const;

  std::set<NodePair> apart_;
  std::map<uint32_t, std::set<uint32_t>> unheard_, doubted_;
  std::set<uint32_t> cut_off_;
};

}  // namespace storpool::metadata
