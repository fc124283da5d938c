// Findings about what a recovery leaves behind: copies that are kept aside, and lost ranges.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::health {

Findings OfKeptCopies(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  std::map<uint32_t, uint32_t> chains;  // by disk
  for (const auto& [key, former] : state.formers()) {
    if (metadata::IsKeptAside(state, former.disk(), former.chain())) ++chains[former.disk()];
  }
  Findings findings;
  for (const auto& [id, count] : chains) {
    const metadata::DiskRecord* disk = state.FindDisk(id);
    if (disk == nullptr || disk->disk().state() != Disk::UP) continue;
    findings
        .Add(Finding::WARNING, "copies-kept-aside", Subject("disk", id),
             absl::StrCat("disk ", id, " has copies of ", count, " chains that are kept aside"))
        .Because("the chains continued without this disk, which may have writes that they lack")
        .Until("the copies are discarded; the disk cannot rejoin these chains before")
        .Remedy("save what you need with storpool_disk export, then discard the copies",
                {{"storpoolctl recover discard disk $0 force yes", id}});
  }
  return findings;
}

Findings OfLostRanges(const metadata::Leader& leader) {
  constexpr size_t kVolumesNamed = 5;
  const metadata::State& state = leader.state();
  const std::set<uint32_t> chains = metadata::ChainsWithLostRanges(state);
  if (chains.empty()) return {};
  std::vector<std::string> names;
  size_t count = 0;
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.deleted() || !metadata::HasLostRanges(state, volume, chains)) continue;
    if (++count <= kVolumesNamed) names.push_back(metadata::Called(volume));
  }
  if (count == 0) return {};
  if (count > kVolumesNamed) names.push_back(absl::StrCat(count - kVolumesNamed, " more"));
  Findings findings;
  findings
      .Add(Finding::WARNING, "ranges-lost", "cluster",
           "some ranges were lost and fail reads until they are overwritten: " +
               absl::StrJoin(names, ", "))
      .Because("no copy of some chains was left when they were recovered")
      .Until("these volumes and snapshots are deleted")
      .Remedy("restore each from a backup into a new volume, or copy what is readable into one");
  return findings;
}

}  // namespace storpool::health
