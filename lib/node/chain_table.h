// All replicas of a node: found by chain and disk, woken at their deadlines, and given messages.
//
// Invariant: one timer runs for all deadlines, never later than the earliest.
#pragma once

#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "lib/directory/directory.h"
#include "lib/node/chain_host.h"
#include "lib/node/disk_host.h"
#include "lib/node/peer_links.h"
#include "lib/node/services.h"
#include "lib/wire/messages.h"

namespace storpool::node {

// The fields that every message between members has; nullptr for others.
const wire::Common* CommonOf(const wire::Message& message);

class ChainTable {
 public:
  ChainTable(Services& services, const directory::Directory& directory, const PeerLinks& links);

  void Add(DiskHost& disk) { disks_.push_back(&disk); }
  void Add(ChainHost& host);
  // With its replicas: nothing refers to them any more. Not from within a step.
  void Remove(const DiskHost& disk);
  // Only its replicas of one table.
  void Remove(const DiskHost& disk, TableId table);
  const std::vector<DiskHost*>& disks() const { return disks_; }
  // nullptr: not a disk of this node.
  DiskHost* DiskHere(DiskId disk) const;

  // Tells a new replica which disks can be reached: those of its own node, too.
  void Introduce(ChainHost& host) const;

  // The replica that orders writes, or answers reads, of the chain, if it is here; else any. One of
  // another disk, which was left out, may take itself for it still: the highest epoch is right.
  ChainHost* HeadOf(ChainId chain) const;
  ChainHost* TailOf(ChainId chain) const;
  // nullptr: that disk has no replica of the chain here.
  ChainHost* ReplicaOn(DiskId disk, ChainId chain) const;
  // In the order in which they were made.
  const std::vector<ChainHost*>& all() const { return all_; }
  template <class F>
  void StepAll(F&& step) {
    for (size_t i = 0; i < all_.size(); ++i) all_[i]->Step(step);
  }

  // To the replica that `message` (one with a Common) is for; dropped if there is none.
  void Deliver(wire::Message&& message);
  // From a replica of this node to another member: in a later turn, if that is here, too. Dropped
  // if there is no connection to the disk's node.
  void Send(DiskId to, wire::Message&& message);

  // Whether the disk is connected, on another node, and that knows such frames.
  bool Takes(DiskId disk, wire::FrameType type) const;

  void OnDeadline(Instant at);
  // What all sources of resyncs have sent, and their targets have not acknowledged.
  uint64_t ScanBytesOut() const;

 private:
  template <class F>
  void RemoveIf(F&& goes);
  void OnTimer();
  void DeliverQueued();
  template <class F>
  ChainHost* Find(ChainId chain, F&& is_right) const;

  Services& services_;
  const directory::Directory& directory_;
  const PeerLinks& links_;
  std::vector<DiskHost*> disks_;
  std::vector<ChainHost*> all_;
  absl::flat_hash_map<ChainId, absl::InlinedVector<ChainHost*, 2>> by_chain_;  // never iterated
  env::Timer timer_;
  std::vector<wire::Message> queued_, delivering_;
  env::Timer queue_timer_;
};

}  // namespace storpool::node
