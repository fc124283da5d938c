// Lines that nodes are to keep, and what they have kept and applied (design 4.8, 9.3).
//
// Invariant: a layer is retired only when all disks that may return have applied its removal.
#pragma once

#include <cstdint>
#include <set>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/volumes/line_progress.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class LineOrders {
 public:
  explicit LineOrders(const Context& context) : context_(context), state_(context.state) {}

  void OnApplied(const Events& events);
  // A node has registered, with these disks.
  void OnNodeHere(uint32_t node, const std::set<uint32_t>& disks);
  void OnKept(const PeerState& peer, const LinesKept& message);
  // All lines with work are looked at again, not only those that have changed.
  void LookAtAll() { all_changed_ = true; }
  // Orders what nodes lack. Every turn, but while the cluster is being restored.
  void Send();

  const LineProgress& progress() const { return lines_; }

 private:
  void Order(const std::set<uint64_t>& lineages);
  std::set<uint64_t> WithWork() const;
  void Retire(uint64_t lineage);
  void Propose(const RetireLayers& retire);

  const Context& context_;
  const State& state_;
  LineProgress lines_;
  std::set<uint64_t> changed_;   // that nodes may have to be told of
  bool all_changed_ = false;     // or the nodes that have to be told
  std::set<uint64_t> retiring_;  // lineages with a RetireLayers in the log
};

}  // namespace storpool::metadata
