// Feeds what nodes and clients say of their work to those who judge it, and tells nodes the
// governor's pace (design 6.10).
//
// Always holds: an order goes out each second while there is work in the background, else only when
// the operator's settings are news.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class PaceOrders {
 public:
  explicit PaceOrders(const Context& context) : context_(context) {}

  void OnHeartbeat(const PeerState& peer, const Heartbeat& beat);
  void OnNodeHere(uint32_t node);
  void Tick(Instant now);

 private:
  using Settings = std::pair<uint64_t, std::optional<uint32_t>>;  // the limit, the wear budget

  FromMetadata Order() const;
  void WatchTransfers(Instant now);
  void SampleGrowth(Instant now);

  const Context& context_;
  Instant sample_at_;
  uint64_t watched_version_ = 0;  // of the state
  std::optional<RebuildPace> rebuild_;
  bool had_work_ = false;
  Settings told_;
};

}  // namespace storpool::metadata
