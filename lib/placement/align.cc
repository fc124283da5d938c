#include "lib/placement/align.h"

#include <algorithm>
#include <deque>
#include <set>
#include <utility>

namespace storpool::placement {
namespace {

// The mirrors that one node still has to give at one position, by reactor. No list is empty.
using Supply = std::map<uint32_t, std::deque<DiskId>>;

// The reactor that most of the nodes can give, and of those the one with most mirrors left.
uint32_t CommonReactor(const std::vector<Supply*>& supplies) {
  std::map<uint32_t, std::pair<size_t, size_t>> scores;
  for (const Supply* supply : supplies) {
    for (const auto& [reactor, left] : *supply) {
      ++scores[reactor].first;
      scores[reactor].second += left.size();
    }
  }
  return std::ranges::max_element(scores, {}, [](const auto& one) { return one.second; })->first;
}

DiskId TakeMirror(Supply& supply, uint32_t reactor) {
  auto from = supply.find(reactor);
  if (from == supply.end()) {
    from = std::ranges::max_element(supply, {}, [](const auto& one) { return one.second.size(); });
  }
  const DiskId disk = from->second.front();
  from->second.pop_front();
  if (from->second.empty()) supply.erase(from);
  return disk;
}

}  // namespace

void AlignReactors(const std::map<DiskId, DiskReactor>& disks, std::vector<Row>& rows) {
  std::map<std::pair<NodeId, size_t>, Supply> supplies;
  std::vector<std::vector<Supply*>> of_rows(rows.size());
  for (size_t i = 0; i < rows.size(); ++i) {
    std::set<NodeId> nodes;
    for (const DiskId disk : rows[i]) nodes.insert(disks.at(disk).node);
    if (nodes.size() < rows[i].size()) continue;  // It could get the same disk twice.
    for (size_t position = 0; position < rows[i].size(); ++position) {
      const DiskReactor& place = disks.at(rows[i][position]);
      Supply& supply = supplies[{place.node, position}];
      supply[place.reactor].push_back(rows[i][position]);
      of_rows[i].push_back(&supply);
    }
  }
  for (size_t i = 0; i < rows.size(); ++i) {
    if (of_rows[i].empty()) continue;
    const uint32_t reactor = CommonReactor(of_rows[i]);
    for (size_t position = 0; position < rows[i].size(); ++position) {
      rows[i][position] = TakeMirror(*of_rows[i][position], reactor);
    }
  }
}

}  // namespace storpool::placement
