// Findings about chain tables that their placement groups have outgrown.

#include <algorithm>
#include <map>
#include <numeric>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/table_size.h"
#include "lib/metadata/state/command_level.h"
#include "lib/model/cluster_level.h"
#include "lib/placement/even.h"

namespace storpool::health {
namespace {

using DiskSizes = std::map<uint32_t, uint64_t>;  // by id

uint64_t TotalBytes(const DiskSizes& sizes) {
  return std::accumulate(sizes.begin(), sizes.end(), uint64_t{0},
                         [](uint64_t sum, const auto& disk) { return sum + disk.second; });
}

// Disks that are down count, so that an outage does not change the finding.
DiskSizes SizesOfGroup(const metadata::State& state, const std::string& name) {
  DiskSizes sizes;
  const PlacementGroup* group = state.FindGroup(name);
  if (group == nullptr) return sizes;
  for (const uint32_t id : group->disks()) {
    const metadata::DiskRecord* record = state.FindDisk(id);
    if (record != nullptr && record->disk().soft_eject() == Disk::SOFT_EJECT_OFF) {
      sizes[id] = record->disk().size_bytes();
    }
  }
  return sizes;
}

// The largest size at which that many equal mirrors fit on the disks, if placed as well as
// possible.
uint64_t LargestMirrorBytes(const DiskSizes& sizes, uint64_t mirrors) {
  uint64_t fits = 0, too_large = TotalBytes(sizes) / mirrors + 1;
  while (fits + 1 < too_large) {
    const uint64_t bytes = std::midpoint(fits, too_large);
    uint64_t count = 0;
    for (const auto& [id, size] : sizes) count += size / bytes;
    (count >= mirrors ? fits : too_large) = bytes;
  }
  return fits;
}

// Compares the table's capacity with that of any number of chains. Empty below one percent.
std::string LostSpaceText(const metadata::State& state, const Table& table) {
  uint64_t ideal = UINT64_MAX, reachable = UINT64_MAX;
  for (const auto& [group, copies] : metadata::CopiesByGroupOf(table)) {
    const DiskSizes sizes = SizesOfGroup(state, group);
    const uint64_t chains = table.chains();
    ideal = std::min(ideal, TotalBytes(sizes) / copies);
    reachable = std::min(reachable, LargestMirrorBytes(sizes, copies * chains) * chains);
  }
  const uint64_t percent = (ideal - reachable) / std::max<uint64_t>(ideal / 100, 1);
  if (percent == 0) return "";
  return absl::StrCat(": at least ", FormatSize(ideal - reachable), " (", percent,
                      "%) of the space for volume data is unusable");
}

Steps StepsToSplit(const metadata::State& state, const Table& table) {
  Steps steps;
  if (state.cluster_level() < model::kSplitsLevel) {
    steps.emplace_back("storpoolctl metadata level raise");
  }
  if (state.cluster().relocator_off()) steps.emplace_back("storpoolctl relocator on");
  const Template* owner = state.records().templates.Find(table.template_id());
  if (table.requested_chains() != 0 && owner != nullptr) {
    steps.push_back({"storpoolctl template $0 chains auto", owner->name()});
  }
  if (steps.empty()) steps.emplace_back("storpoolctl relocator status");
  return steps;
}

}  // namespace

Findings OfTables(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  Findings findings;
  for (const auto& [id, table] : state.tables()) {
    DiskSizes disks;
    for (const auto& [group, copies] : metadata::CopiesByGroupOf(table)) {
      disks.merge(SizesOfGroup(state, group));
    }
    const uint64_t mirrors = uint64_t{table.chains()} * table.replication();
    const bool could_be_larger = table.chains() < kChainsPerTableMax &&
                                 TotalBytes(disks) >= 2 * mirrors * metadata::kBytesPerMirrorMin;
    if (mirrors >= placement::kEvenFrom * disks.size() || !could_be_larger) continue;
    const std::string subject = metadata::NameOfTable(state, table);
    findings
        .Add(Finding::NOTE, "too-few-chains", subject,
             absl::StrCat("a table of ", subject, " has only ", table.chains(), " chains for ",
                          disks.size(), " disks", LostSpaceText(state, table)))
        .Because(absl::StrCat("the table has not grown with its disks, and with fewer than ",
                              placement::kEvenFrom, " chains per disk, data and load are uneven"))
        .Until("its chains are split")
        .Remedy(
            "chains are split automatically from feature level 4, while the relocator is on, the "
            "template has no fixed number of chains, and all its disks are up",
            StepsToSplit(state, table));
  }
  return findings;
}

}  // namespace storpool::health
