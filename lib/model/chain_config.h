// The membership of one chain, as metadata decides it (design 5.1, 5.5).
//
// Invariant (Validate): 1 to 3 serving members first, head to tail, on different disks; then those
// that are syncing or away. An opened config carries the T of its opening.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "lib/base/types.h"

namespace storpool::model {

enum class Role : uint8_t {
  kServing = 1,
  kSyncing = 2,
  kAway = 3,
};

struct Member {
  DiskId disk;
  StoreId store;  // the store that metadata means; another one on this disk is a new disk (5.5g)
  Role role = Role::kServing;
  Version excluded_at;  // kAway: T of the opening that excluded it (5.5h)

  bool operator==(const Member&) const = default;
};

// The last recovery of a chain from a surviving mirror (design 5.5e); all zero if there was none.
struct Recovery {
  Epoch epoch;           // that began the new history
  Epoch parent_epoch;    // that began the history of the surviving mirror
  Version kept_up_to;    // the two histories are equal up to here
  LineageId lost_below;  // in lineages with a lower id, a block without an entry is lost

  bool operator==(const Recovery&) const = default;
};

// The size of a chain table that has been split (design 5.12); all zero if it never was. Chain i of
// a table of N chains becomes chains i, i + N, i + 2N ... of the larger one.
struct TableSplit {
  uint32_t first_chains = 0;  // before its first split
  uint32_t chains = 0;

  // How many chains somebody has whose last known split is `known`, an earlier one.
  uint32_t ChainsAt(TableSplit known) const { return std::max(known.chains, first_chains); }
  bool IsValid() const;
  bool operator==(const TableSplit&) const = default;
};

// What `parent`, a chain of a table of `from` chains, becomes in one of `to`. It is the first.
std::vector<ChainId> ChildrenOf(ChainId parent, uint32_t from, uint32_t to);

struct ChainConfig {
  ChainId chain;
  Epoch epoch;
  bool opened = false;
  Version opened_at;  // T; meaningful if opened
  absl::InlinedVector<Member, 4> members;
  Recovery recovery{};  // not sent in frames
  TableSplit split{};
  bool inherited = false;  // from the chain that was split: this epoch serves no more

  size_t serving_count() const;
  // There is always a head and a tail in a valid config; they may be the same.
  const Member& head() const { return members.front(); }
  const Member& tail() const { return members[serving_count() - 1]; }
  // nullptr if the disk is not in it.
  const Member* Find(DiskId disk) const;
  bool IsServing(DiskId disk) const;
  // The serving member behind `disk`, or nullptr for the tail and for others.
  const Member* Successor(DiskId disk) const;

  // Makes this the config that `child` has inherited. Epoch 0 stays as it is.
  void Inherit(ChainId child, TableSplit to);

  absl::Status Validate() const;
  bool operator==(const ChainConfig&) const = default;
};

// In a raise: every client of the volume.
inline constexpr ClientId kAllClients{};
// In a raise or an ended session: every volume of the client.
inline constexpr VolumeId kAllVolumes{};

// A raise of the minimum generation that rides on a name (design 5.9): durable at adoption.
struct Raise {
  VolumeId volume;
  ClientId client;
  Generation generation;
  bool operator==(const Raise&) const = default;
};

// What metadata names: the new config and, always with it, the last opened one as metadata had it
// (R2). When `named.opened`, both are the same.
struct NamedConfig {
  ChainConfig named;
  ChainConfig last_opened;  // epoch 0 with no members for a chain that was never opened
  std::vector<Raise> raises;

  bool operator==(const NamedConfig&) const = default;
};

}  // namespace storpool::model
