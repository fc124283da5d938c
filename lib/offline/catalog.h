// What some offline disks of one cluster have together: the newest line of each lineage, and for
// each chain the disks that hold it, the best first.
//
// Always holds: a copy is called current only if its store served the newest opened config that any
// of the disks knows; then it has all that was acknowledged in it (design I1). That the chain went
// on without all of these disks, none of them can know.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "lib/offline/offline_disk.h"

namespace storpool::offline {

class Catalog {
 public:
  struct Copies {
    std::vector<OfflineDisk*> disks;
    size_t current = 0;    // so many of them, the first ones
    LineageId lost_below;  // as model::Recovery has it
  };

  // All are recovered, and outlive it. An error: they are of several clusters.
  static absl::StatusOr<Catalog> Of(const std::vector<OfflineDisk*>& disks);

  // Those that are not dropped.
  const std::map<LineageId, model::Line>& lines() const { return lines_; }
  // The disks have data of these, but not the line by which to read it: a member in the middle of a
  // chain kept none in the first release.
  const std::set<LineageId>& without_line() const { return without_line_; }
  // nullptr: none of the disks has its chain.
  const Copies* CopiesOf(const model::Line& line, ChunkIndex chunk) const;

 private:
  using Holders = std::vector<std::pair<OfflineDisk*, const ChainRecord*>>;
  void AddChain(ChainId chain, Holders holders);

  std::map<LineageId, model::Line> lines_;
  std::set<LineageId> without_line_;
  std::map<ChainId, Copies> chains_;
  std::map<TableId, uint32_t> table_sizes_;
};

}  // namespace storpool::offline
