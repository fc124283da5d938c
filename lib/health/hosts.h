// The cluster by host: what runs where, and how far the removal of a host is. Pure.
//
// Invariant: the next step of a removal follows from the state alone, so any leader continues it.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lib/health/findings.h"
#include "lib/metadata/leader/leader.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::health {

struct HostsView {
  const metadata::Leader& leader;
  MetadataStatusAnswer metadata;
  Instant now = {};  // without it, no silence counts
};

using Hosts = std::map<std::string, HostInfo>;  // by name

// hosts.cc
Hosts AllHosts(const HostsView& view);
// False for a host with a single daemon, because that daemon's finding says all.
bool IsWholeHostDown(const HostInfo& info);
// Of a client that is not up: false if a node of its host is heard. A connection that was reset
// proves nothing, because firewalls reset them too.
bool MayBeCutOff(const metadata::Leader& leader, uint32_t client);
// It is certain: nodes hear the client, and the leader has not for some seconds.
bool IsClientCutOff(const metadata::Leader& leader, uint32_t client, Instant now);
// Empty if unknown.
std::string HostOfDaemon(const HostsView& view, const MetadataStatusAnswer::Daemon& daemon);

// machines.cc
// Knows the host of each subject, such as "disk 101", and what runs the daemons there.
class Machines {
 public:
  // Both outlive it.
  Machines(const HostsView& view, const Hosts& hosts);
  std::string HostOf(const std::string& subject) const;  // empty if unknown
  void Render(Finding::Remedy& remedy) const;
  const metadata::Leader& leader() const { return view_.leader; }

 private:
  remedy::Place PlaceOf(const std::string& machine) const;

  const HostsView& view_;
  const Hosts& hosts_;
  std::map<std::string, std::string> names_;  // by subject
};

// host_removal.cc
// Why a removal that began now could not end, each with its remedy.
std::vector<std::string> ObstaclesToRemoval(const HostsView& view, const Host& host);
struct RemovalPlan {
  HostRemoval progress;
  std::string daemon_to_remove;  // now; empty: none
  bool may_finish = false;
};
RemovalPlan PlanRemoval(const HostsView& view, const Host& host);

// findings_of_hosts.cc
Findings OfHostRemovals(const Hosts& hosts);
// If metadata has one daemon, completes the remedy of that finding by what these hosts lack.
Findings WithStepsToGrow(const HostsView& view, const Hosts& hosts, const Findings& of_metadata);
// Adds the hosts of subjects, to the texts only if there are several hosts, and renders remedies.
Findings WithHostNames(const Machines& machines, const Hosts& hosts, const Findings& findings);
// Adds "host-down" for each host whose daemons are all down, and marks what follows from that as
// its details. Critical findings stay on their own. `findings` have their host names.
Findings WithDownHosts(const Machines& machines, const Hosts& hosts, const Findings& findings);

}  // namespace storpool::health
