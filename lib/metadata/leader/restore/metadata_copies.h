// Keeps the whole state on two disks of each node, from feature level 6 on (design 6.13), and knows
// how far each node has it.
//
// Invariants: nothing is written in restore mode. A disk drops its copy only when another disk of
// its node has a newer one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lib/base/cluster_keys.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/restore/changed_keys.h"
#include "lib/metadata/leader/restore/copy_writer.h"

namespace storpool::metadata {

// The cluster secrets that this daemon accepts, the oldest first.
std::vector<ClusterKey> SecretsOf(const Context& context);

class MetadataCopies {
 public:
  // Numbers of nodes.
  struct Spread {
    size_t with_disks = 0;
    size_t have = 0;     // durably, in any scope, and sealed under the daemon's newest secret
    size_t may_get = 0;  // those, and the ones that are connected and have reported no error
  };
  struct OfNode {
    uint32_t node = 0;
    bool is_connected = false;
    uint64_t version = 0;                         // of its newest copy; 0: none is known
    CopyScope scope = MetadataCopyExtent::WHOLE;  // of that
    uint64_t room_bytes = 0;  // on its largest disk that is up; compare with CopyBytesOf
    std::string error;        // why it is not written now; empty if it is
  };

  explicit MetadataCopies(const Context& context) : context_(context), state_(context.state) {}

  void Start() { keys_.Begin(state_.version()); }
  // Before what the command has changed is written.
  void OnApplied();
  void OnNodeHere(const PeerState& peer);
  void OnAnswer(const PeerState& peer, const MetadataCopyAnswer& answer);
  void OnDamaged(uint32_t disk);
  // When all that was applied is written.
  void Send();

  // The present state is sent without the usual pause.
  void Hurry();
  // Who has this version of the state, or a later one.
  Spread SpreadOf(uint64_t version) const;
  // Each node with disks. Empty below the level.
  std::vector<OfNode> Report() const;

 private:
  // By node: its disks that are up, the largest first.
  std::map<uint32_t, std::vector<const Disk*>> DisksByNode() const;
  CopyWriter::Goal GoalOf(const Disk& disk, std::map<CopyScope, uint64_t>& sizes) const;
  size_t SendToNode(const PeerState& peer, const std::vector<const Disk*>& disks,
                    const CopyWriter::Source& source, std::map<CopyScope, uint64_t>& sizes);
  void SendOrder(const PeerState& peer, uint32_t disk, MetadataCopyOrder order);
  bool IsActive() const;

  const Context& context_;
  const State& state_;
  ChangedKeys keys_;
  std::map<uint32_t, CopyWriter> writers_;  // by disk
  uint64_t hurried_version_ = 0;
  uint64_t orders_ = 0;
  uint32_t first_node_ = 0;  // of the next turn
  Instant look_at_;          // unless there is an answer or a hurry
};

}  // namespace storpool::metadata
