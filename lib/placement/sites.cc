// How many sites the rows of a table can use.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/placement/policy.h"

namespace storpool::placement {
namespace {

// Tries every choice of a site for the positions that `row` lacks.
void TrySites(const std::vector<std::set<std::string>>& choices, std::vector<std::string> row,
              Policy& policy) {
  if (row.size() == choices.size()) {
    const auto sites = static_cast<uint32_t>(std::set(row.begin(), row.end()).size());
    policy.sites = std::max(policy.sites, sites);
    policy.ends_in_two_sites = policy.ends_in_two_sites || row.front() != row.back();
    return;
  }
  const std::set<std::string>& next = choices[row.size()];
  row.emplace_back();
  for (const std::string& site : next) {
    row.back() = site;
    TrySites(choices, row, policy);
  }
}

}  // namespace

void FitToSites(const std::vector<Disk>& disks, Policy& policy) {
  std::map<DiskId, std::string> site_of;
  for (const Disk& disk : disks) {
    if (!disk.site.empty()) site_of[disk.id] = disk.site;
  }
  std::vector<std::set<std::string>> choices(policy.replication);
  for (size_t position = 0; position < choices.size(); ++position) {
    for (const DiskId id : GroupOf(policy, PartAt(position, choices.size())).disks) {
      const auto site = site_of.find(id);
      // With one choice for each copy, a position always finds a site of its own.
      if (site != site_of.end() && choices[position].size() < choices.size()) {
        choices[position].insert(site->second);
      }
    }
  }
  policy.sites = 0;
  policy.ends_in_two_sites = false;
  if (!choices.empty()) TrySites(choices, {}, policy);
}

}  // namespace storpool::placement
