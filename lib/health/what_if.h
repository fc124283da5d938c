// What a loss would do: which volumes stop, which lose data, and whether metadata goes on. The one
// source of `whatIf`, of what `status` says the cluster survives, and of the checks before a stop.
// Pure.
//
// Invariants: it judges by the actual copies and links, with the leader's own rules
// (serving_group.h). Where it cannot foresee an election or a resync, it reports the worst outcome.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/health/damage.h"
#include "lib/health/hosts.h"
#include "lib/health/voting.h"
#include "lib/metadata/leader/live/topology.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::health {

using HostNames = std::set<std::string>;

struct Loss {
  std::set<uint32_t> disks = {};
  metadata::NodeSet nodes = 0;  // only the process, with its disks
  HostNames hosts = {};
  std::vector<std::pair<HostNames, HostNames>> links = {};
};

// Hosts that fail together, by what people call them: "host store1", "rack r1", "site east".
struct FailureDomains {
  std::map<std::string, HostNames> hosts, racks, sites;
};

class WhatIf {
 public:
  // Both outlive it.
  WhatIf(const HostsView& view, const Hosts& hosts, Instant now);

  WhatIfAnswer Answer(const Loss& loss) const;
  // Metadata goes on, and no volume is affected. Much cheaper than Answer. Without any volume, it
  // judges the templates.
  bool Survives(const Loss& loss) const;
  // Whether that holds for the loss of each single disk.
  bool SurvivesAnyDisk() const;
  // Each lost host is taken to run one of the external etcd members whose machine is unknown.
  Voting VotingAfter(const Loss& loss, Voting voting, bool assumes_worst = true) const;

  // The chains of a table that have all their copies, but would keep fewer than `least` after the
  // loss of one of the `domains`; and those domains. Links and metadata are left aside.
  struct Exposure {
    std::vector<uint32_t> chains;
    std::set<std::string> domains;
  };
  Exposure ExposureOf(uint32_t table, metadata::Copies copies,
                      const std::map<std::string, metadata::NodeSet>& domains,
                      uint32_t least) const;

  // The volumes, without snapshots, that have data on one of these chains of a table.
  std::set<uint64_t> VolumesOn(uint32_t table, const std::vector<uint32_t>& chains) const;

  const FailureDomains& domains() const { return domains_; }
  metadata::NodeSet NodesOf(const HostNames& hosts) const;
  const HostsView& view() const { return view_; }
  const metadata::Topology& TopologyWith(metadata::Copies copies) const;
  using Use = metadata::Topology::Use;
  const std::vector<Use>& UsesOf(uint32_t table) const {
    return TopologyWith(metadata::Copies::kCurrent).UsesOf(table);
  }

 private:
  // One way in which a loss can end.
  struct Outcome {
    static constexpr int8_t kDataLost = -1;
    std::map<uint32_t, std::vector<int8_t>> copies;  // that serve, by table and index of the chain
    metadata::NodeSet needed = 0;                    // that a client must reach
    metadata::NodeSet unheard = 0;                   // by the leader, although they run
    std::string leader;                              // its host
  };
  using Effects = std::map<const Volume*, WhatIfAnswer::Effect>;

  metadata::Topology After(const Loss& loss, metadata::Copies copies) const;
  std::vector<Outcome> OutcomesOf(const Loss& loss, metadata::Copies copies) const;
  Outcome WithoutMetadata(const Loss& loss, metadata::Copies copies) const;
  bool IsAffected(const Outcome& outcome, int spare) const;
  // Whether every chain lies on the nodes that have its current copies.
  bool IsAsNow(const metadata::Topology& other) const;
  std::set<const Volume*> LosingLastGoodCopy(const Loss& loss) const;
  Effects EffectsOf(const Outcome& outcome) const;
  void AddVolumes(const Loss& loss, const std::vector<Outcome>& worst, WhatIfAnswer& answer) const;
  void AddCutOffHosts(const Loss& loss, const std::vector<Outcome>& outcomes,
                      WhatIfAnswer& answer) const;

  const HostsView& view_;
  const Hosts& hosts_;
  const metadata::State& state_;
  const Instant now_;
  const Damage damage_;
  FailureDomains domains_;
  mutable std::map<metadata::Copies, metadata::Topology> topologies_;
};

// Whether the node runs, although the leader does not hear it: others do, or its host says so.
bool IsCutOff(const HostsView& view, uint32_t node, Instant now);

// The nodes that are up, and have said that they do not reach this daemon, which runs.
metadata::NodeSet NodesMissing(const HostsView& view, const MetadataStatusAnswer::Daemon& daemon);
std::vector<uint32_t> ClientsMissing(const HostsView& view,
                                     const MetadataStatusAnswer::Daemon& daemon);

// losses.cc
// Corrects the outlook if metadata would have a next leader, but one that some nodes do not reach.
void NoteUnheardSuccessors(const HostsView& view, MetadataStatusAnswer& status);
absl::StatusOr<Loss> LossOf(const WhatIfRequest& request, const WhatIf& what_if);
Survival SurvivalOf(const WhatIf& what_if);
// "1 volume", "3 volumes".
std::string Counted(size_t count, const std::string& noun);

}  // namespace storpool::health
