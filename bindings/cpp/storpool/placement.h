// Disks, placement groups, templates and replication chains as plain values. A Cluster stores and
// reports them (cluster.h); a Plan evaluates them without one (plan.h).
#pragma once

#include <storpool_admin.h>

#include <algorithm>
#include <cstdint>
#include <ostream>
#include <string>
#include <vector>

namespace storpool::inline v1 {

struct Disk {
  uint32_t id = 0;
  uint32_t node = 0;
  uint64_t capacity = 0;       // bytes available for volume data; see DiskCapacity
  std::string fault_set = {};  // the node's failure domain, such as a rack; empty: the node alone

  bool operator==(const Disk&) const = default;
};

// What is left of a device after the store's index and reserves; 0 if the device is too small.
inline uint64_t DiskCapacity(uint64_t device_size) { return sp_disk_capacity(device_size); }

// A named set of disks, such as all SSDs. A disk may be in several groups.
struct PlacementGroup {
  std::string name = {};
  std::vector<uint32_t> disks = {};

  bool operator==(const PlacementGroup&) const = default;
};

// How volumes are stored. The copies of a block are always in different failure domains.
struct Template {
  std::string name = {};
  uint32_t replication = 3;           // copies, 1 to 3
  std::string place_all = "default";  // the placement group of all copies, except as follows
  std::string place_head = {};        // the group of the copy that is written first
  std::string place_tail = {};        // the group of the copy that serves reads
  uint32_t min_copies = 0;            // writes wait while a chain has fewer serving copies
  uint64_t size = 0;                  // of new volumes that name none
  uint64_t iops = 0;                  // limit for each volume; 0: none
  uint64_t bandwidth = 0;             // likewise, in bytes per second

  bool operator==(const Template&) const = default;
};

// The disks that hold one share of a volume. Writes pass from head to tail; the tail serves reads.
struct ReplicationChain {
  std::vector<uint32_t> disks = {};    // where placement wants the copies, head first
  std::vector<uint32_t> serving = {};  // the disks that serve a complete copy, head first

  // Whether it has fewer copies than wanted, or none at all.
  bool degraded() const { return serving.size() < disks.size(); }
  bool down() const { return serving.empty(); }

  bool operator==(const ReplicationChain&) const = default;

  // Prints "101 -> (201) -> 301", with disks that do not serve in parentheses.
  friend std::ostream& operator<<(std::ostream& out, const ReplicationChain& chain) {
    for (const uint32_t disk : chain.disks) {
      const bool serves = std::ranges::count(chain.serving, disk) > 0;
      if (disk != chain.disks.front()) out << " -> ";
      out << (serves ? "" : "(") << disk << (serves ? "" : ")");
    }
    return out;
  }
};

namespace detail {

// The C structures point into their arguments.
inline sp_disk ToC(const Disk& d) { return {d.id, d.node, d.fault_set.c_str(), d.capacity}; }
inline sp_group ToC(const PlacementGroup& g) {
  return {g.name.c_str(), g.disks.data(), g.disks.size()};
}
inline sp_template ToC(const Template& t) {
  return {t.name.c_str(),       t.replication,        t.min_copies, t.place_all.c_str(),
          t.place_head.c_str(), t.place_tail.c_str(), t.size,       t.iops,
          t.bandwidth};
}

inline Disk ToDisk(const sp_disk* d) { return {d->id, d->node, d->capacity, d->fault_set}; }
inline PlacementGroup ToGroup(const sp_group* g) {
  return {g->name, {g->disks, g->disks + g->disk_count}};
}
inline Template ToTemplate(const sp_template* t) {
  return {t->name,       t->replication, t->place_all, t->place_head, t->place_tail,
          t->min_copies, t->size,        t->iops,      t->bandwidth};
}
inline ReplicationChain ToChain(const sp_chain* c) {
  return {{c->disks, c->disks + c->disk_count}, {c->serving, c->serving + c->serving_count}};
}

}  // namespace detail
}  // namespace storpool::inline v1
