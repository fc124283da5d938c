#include "lib/metadata/leader/live/chain_company.h"

#include <algorithm>
#include <tuple>

namespace storpool::metadata {
namespace {

constexpr size_t kEnds = 2;  // of a chain: head and tail

}  // namespace

bool ChainCompany::Apart(uint32_t one, uint32_t other) const {
  return apart_.contains(std::minmax(one, other));
}

bool ChainCompany::IsUnheard(uint32_t table, uint32_t node) const {
  const auto it = unheard_.find(table);
  return it != unheard_.end() && it->second.contains(node);
}

bool ChainCompany::IsAvoidedAtEnds(uint32_t table, uint32_t node) const {
  const auto it = doubted_.find(table);
  return it != doubted_.end() ? it->second.contains(node) : IsUnheard(table, node);
}

size_t ChainCompany::Heard(uint32_t table, const std::set<uint32_t>& nodes) const {
  return static_cast<size_t>(
      std::ranges::count_if(nodes, [&](uint32_t node) { return !IsUnheard(table, node); }));
}

std::set<uint32_t> ChainCompany::WhoLeaves(uint32_t table, const std::set<uint32_t>& nodes) const {
  std::set<uint32_t> left, stay;
  for (const uint32_t node : nodes) (cut_off_.contains(node) ? left : stay).insert(node);
  if (stay.empty()) std::swap(left, stay);
  // Whom most complain of goes first: here, then in the whole cluster. Of two that are alike always
  // the same one, so that all their chains keep the same mirrors.
  const auto complaints = [&](uint32_t node) {
    const auto here = std::ranges::count_if(stay, [&](uint32_t o) { return Apart(node, o); });
    const auto all = std::ranges::count_if(
        apart_, [&](const NodePair& pair) { return pair.first == node || pair.second == node; });
    const auto has_it = [&](const auto& of_table) { return of_table.second.contains(node); };
    // Restricted hosts remove no mirror, but may tell which one, if one has to go.
    return std::tuple(here, all, IsUnheard(table, node), std::ranges::count_if(unheard_, has_it),
                      std::ranges::count_if(doubted_, has_it), node);
  };
  while (stay.size() > 1) {
    const uint32_t worst = *std::ranges::max_element(stay, {}, complaints);
    if (std::get<0>(complaints(worst)) == 0) break;
    left.insert(worst);
    stay.erase(worst);
  }
  const size_t heard = Heard(table, stay);
  if (heard > 0 && heard < kEnds) {
    for (uint32_t node : stay) {
      if (IsUnheard(table, node)) left.insert(node);
    }
  }
  return left;
}

bool ChainCompany::MayJoin(uint32_t table, uint32_t node, const std::set<uint32_t>& nodes) const {
  const auto is_apart = [&](uint32_t other) {
    return Apart(node, other) || cut_off_.contains(node) != cut_off_.contains(other);
  };
  if (std::ranges::any_of(nodes, is_apart)) return false;
  const size_t heard = Heard(table, nodes);
  return !IsUnheard(table, node) || heard == 0 || heard >= kEnds;
}

}  // namespace storpool::metadata
