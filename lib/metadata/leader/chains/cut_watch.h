// Follows cuts in the network (design 6.19): decides who serves together (serving_group.h), and
// offers the lead to a daemon that hears a better group than this one does.
//
// Invariants: links that go bad together count together, because a mirror that has left is no
// longer current. For the same reason, silent nodes are not ejected while the lead is changing
// hands for their sake, which takes a few seconds at most.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "lib/env/replicated_log.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/live/topology.h"

namespace storpool::metadata {

class CutWatch {
 public:
  CutWatch(const Context& context, env::ReplicatedLog& log) : context_(context), log_(log) {}

  void Start(Instant now);
  void Tick(Instant now);
  // Nodes that are not to be ejected for their silence yet.
  NodeSet spared() const { return spared_; }
  // The former leader has offered the lead because of a cut, and some node is still silent.
  bool was_handed_over() const { return former_.has_value(); }
  bool may_be_deposed() const { return log_.MayBeDeposed(); }

 private:
  // What a leader can serve, in the order of importance: volumes, chains, attachments.
  using Worth = std::array<int64_t, 3>;
  struct Silence {
    NodeSet all = 0;
    NodeSet recent = 0;  // of those: not ejected yet
    NodeSet unmet = 0;   // of those: never heard by this leader
    Instant last_word;   // of any of the recent ones
  };

  static Worth WorthOf(Topology topology);
  Silence SilentNodes(Instant now) const;
  Duration SilenceOf(const PeerFacts& facts, Instant now) const;
  bool IsSilent(const PeerFacts& facts, Instant now) const;
  Topology Now(const std::vector<DaemonHost>& daemons) const;
  std::vector<Instant> OnsetsOfBadLinks() const;
  bool AwaitsComplaints(Instant now) const;
  void DecideCompany(Instant now);
  bool IsWholeHostSilent(const std::string& host, const Topology& topology, Instant now) const;
  Topology AsHeardBy(const std::string& host, Topology topology, NodeSet own, NodeSet silent) const;
  void OfferLead(const Silence& silence, Instant now);

  const Context& context_;
  env::ReplicatedLog& log_;
  Instant awake_since_, last_tick_;  // Silences from before this process ran prove nothing.
  Instant settled_until_;            // links that went bad later do not count yet
  Instant next_offer_;
  std::optional<Instant> offered_since_;
  std::shared_ptr<bool> is_withdrawn_;  // once the offer has lapsed: whether the log says so
  // The leader that handed over, and what it really served: no estimate for it is higher.
  std::optional<std::pair<std::string, Worth>> former_;
  NodeSet spared_ = 0;
};

}  // namespace storpool::metadata
