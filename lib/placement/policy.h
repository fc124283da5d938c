// What placement is asked with (design 6.9): disks, the groups that a table's policy names, rows.
//
// Part and Domain are the two rules that bind every row: which group a position takes its disk
// from, and that no two mirrors fail together.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/base/types.h"

namespace storpool::placement {

struct Disk {
  DiskId id;
  NodeId node;
  std::string fault_set;  // of its node; empty: the node is one of its own
  uint64_t size_bytes = 0;
  bool stays = true;                  // what it holds may stay there
  bool takes = true;                  // it may be given more
  uint32_t room_chains = UINT32_MAX;  // how many more chains of the table fit
  uint32_t reactor = 0;               // its index within the node
  std::string site = {};              // as messages name it, "site a"; empty: none
};

struct Group {
  std::string name;  // for error texts
  std::vector<DiskId> disks;
};

// Kinds of failure domain, widest first.
enum class Level { kFaultSet, kNode, kDisk };

struct Policy {
  uint32_t replication = 1;  // 1..kReplicationMax
  Group head, all, tail;     // with replication 1 the tail's group counts, with 2 head and tail
  Level apart = Level::kFaultSet;  // no two mirrors share a domain of this level
  // A wider level that has two domains for three mirrors: each row uses both.
  std::optional<Level> spans = std::nullopt;
  uint32_t sites = 0;  // each row uses at least so many
  // A write then crosses between two sites twice, wherever its client is, instead of up to four
  // times.
  bool ends_in_two_sites = false;
};

// What other tables have put on a disk already, so that several tables stay balanced together.
struct Load {
  uint32_t chains = 0;
  uint32_t tails = 0;
};

using Row = std::vector<DiskId>;  // of one chain, head to tail

enum class Part { kHead, kAll, kTail };

// The tail is the last; alone it is the tail.
inline Part PartAt(size_t position, size_t replication) {
  if (position + 1 == replication) return Part::kTail;
  return position == 0 ? Part::kHead : Part::kAll;
}

inline const Group& GroupOf(const Policy& policy, Part part) {
  if (part == Part::kHead) return policy.head;
  return part == Part::kAll ? policy.all : policy.tail;
}

// Disks that may fail together. A node that is in no fault set is one of its own, and a fault set
// lies within one site.
inline std::string DomainOf(const Disk& disk, Level level = Level::kFaultSet) {
  if (level == Level::kDisk) return "disk " + std::to_string(disk.id.value());
  if (level == Level::kFaultSet && !disk.fault_set.empty()) {
    return "fault set " + disk.fault_set + (disk.site.empty() ? "" : " of " + disk.site);
  }
  return "node " + std::to_string(disk.node.value());
}

// Sets `apart` and `spans` to the best separation that `disks` allow. Disks that are down belong
// among them, so that an outage never brings mirrors closer together.
void FitToDomains(const std::vector<Disk>& disks, Policy& policy);
// Likewise sets `sites` and `ends_in_two_sites`, to what the groups allow.
void FitToSites(const std::vector<Disk>& disks, Policy& policy);

}  // namespace storpool::placement
