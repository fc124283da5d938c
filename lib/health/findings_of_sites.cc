// Findings about sites that are lost, and about what would not outlive the loss of one.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/host_remedies.h"
#include "lib/health/metadata_roles.h"
#include "lib/health/sites.h"
#include "lib/health/voting.h"
#include "lib/metadata/leader/live/serving_group.h"
#include "lib/metadata/state/chains/accepted_risks.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/core/find_by_name.h"

namespace storpool::health {
namespace {

using NodesBySite = std::map<std::string, metadata::NodeSet>;

constexpr char kMoveGuests[] =
    "to run its guests in another site meanwhile, take their volumes from it";
constexpr char kDetachByForce[] = "storpoolctl detach volume VOLUME all force yes";

void AddLostSites(const HostsView& view, const Hosts& hosts, const metadata::Sites& sites,
                  const Capacity& capacity, Findings& findings) {
  for (const SiteInfo& info : capacity.sites()) {
    const std::string site = sites.OfHost(info.hosts(0));
    if (info.status() != SiteInfo::DOWN || !sites.are_named() || !sites.all().contains(site)) {
      continue;
    }
    Steps removals, replacements;
    for (const std::string& host : info.hosts()) {
      replacements.append_range(StepsToReplaceHost(view.leader.state(), host));
      for (const uint32_t client : hosts.at(host).clients()) {
        const Steps detach = StepsToDetachAll(view.leader.state(), client);
        removals.insert(removals.end(), detach.begin(), detach.end());
      }
      removals.push_back({"storpoolctl host $0 remove force noWait", host});
    }
    const bool is_cut_off = std::ranges::any_of(view.metadata.daemons(), [&](const auto& daemon) {
      return sites.OfHost(daemon.host()) == site && IsCutFromLeader(view.metadata, daemon);
    });
    FindingDraft draft = findings.Add(Finding::DEGRADED, "site-down", site,
                                      site + (is_cut_off ? " is cut off" : " is down or cut off"));
    draft
        .Because(
            absl::StrCat("metadata hears none of its hosts: ", absl::StrJoin(info.hosts(), ", ")))
        .Until("its hosts are back; their copies then catch up by themselves")
        .Remedy(is_cut_off ? "repair the network between the sites"
                           : "restore its power or its network",
                is_cut_off ? Steps{Do::REPAIR_NETWORK} : Steps{Do::REPAIR_HOST, Do::REPAIR_NETWORK})
        .Remedy(kMoveGuests, {kDetachByForce})
        .Remedy("if it is permanently lost, detach its volumes and remove all its hosts", removals);
    if (!replacements.empty())
      draft.Remedy("join a new machine in place of each lost host", replacements);
  }
  for (const auto& [site, other] : metadata::CutOffSites(view.leader.state(), view.leader.live())) {
    findings
        .Add(Finding::DEGRADED, "site-cut-off", site,
             absl::StrCat(site, " is cut off from ", other, ", and serves no volume meanwhile"))
        .Because("their nodes reach metadata, but not each other")
        .Until("the network between them works; its copies then catch up by themselves")
        .Remedy("repair the network between them, and check firewalls, routes and the MTU",
                {Do::REPAIR_NETWORK})
        .Remedy(kMoveGuests, {kDetachByForce});
  }
}

void AddHostsWithoutSite(const metadata::Records& records, const Hosts& hosts, Findings& findings) {
  std::vector<std::string> names;
  Steps steps;
  const std::set<std::string> storage = metadata::StorageHosts(records);
  for (const std::string& name : storage) {
    const auto info = hosts.find(name);
    if (info != hosts.end() && !info->second.host().site().empty()) continue;
    names.push_back(name);
    steps.push_back({"storpoolctl host $0 site SITE", name});
  }
  if (names.empty() || names.size() == storage.size()) return;
  findings
      .Add(Finding::WARNING, "host-without-site", "cluster",
           "copies are not spread over sites, because no site is set for " +
               absl::StrJoin(names, ", "))
      .Because("sites take effect only when every host with data has one")
      .Until("all of those hosts have a site, or none has")
      .Remedy("set their sites; data then moves at once", steps);
}

void AddSiteWithQuorum(const HostsView& view, const Hosts& hosts, const metadata::Sites& sites,
                       Findings& findings) {
  const bool is_external = !view.metadata.etcd().empty() && !view.metadata.etcd_is_own();
  const std::string site = is_external || !sites.are_named() ? "" : PlaceWithQuorum(view);
  if (site.empty()) return;
  FindingDraft draft = findings.Add(Finding::WARNING, "site-holds-quorum", site,
                                    "there is no failover if " + site + " is lost");
  draft.Because("the metadata daemons elsewhere are no majority")
      .Until("metadata runs in three sites, or in two and on a witness");
  const Host* witness = metadata::FindWitness(view.leader.state().records());
  if (!view.metadata.etcd_is_own()) {
    draft.Remedy("let further daemons join; see 'help high availability'");
  } else if (!MetadataCandidates(view).all.empty() || !HostToRetire(view).empty()) {
    draft.Remedy("wait; the daemons are being moved", {Do::WAIT, "storpoolctl metadata status"});
  } else if (witness == nullptr && sites.all().size() == 2) {
    draft.Remedy("get a token, and join a witness in a third location", StepsToJoinWitness());
  } else if (witness != nullptr && sites.all().contains(sites.OfHost(witness->name()))) {
    draft.Remedy("move the witness to a third location, and then clear its site",
                 {{"storpoolctl host $0 site -", witness->name()}});
  } else if (witness != nullptr && hosts.at(witness->name()).status() == HostInfo::DOWN) {
    draft.Remedy("start the witness, or remove it and join another",
                 {{"storpoolctl host $0 remove force", witness->name()}});
  } else {
    draft.Remedy(
        "start the hosts that are down; where hosts were set up by hand, add and remove "
        "daemons until each site has one",
        {"storpoolctl host list", "storpoolctl metadata status"});
  }
}

// With fewer than three racks, one of them has to hold it.
void AddRackWithQuorum(const WhatIf& what_if, Findings& findings) {
  const HostsView& view = what_if.view();
  if (what_if.domains().racks.size() < kMetadataDaemonsWanted || !view.metadata.etcd_is_own() ||
      std::cmp_less(view.metadata.daemons_size(), kMetadataDaemonsWanted)) {
    return;
  }
  for (const auto& [rack, hosts] : what_if.domains().racks) {
    const auto is_there = [&, &hosts = hosts](const Voting::Part& part) {
      return part.daemon != nullptr && hosts.contains(HostOfDaemon(view, *part.daemon));
    };
    if (Voting::Intact(view.metadata).Lose(is_there).Continues()) continue;
    FindingDraft draft = findings.Add(Finding::WARNING, "rack-holds-quorum", rack,
                                      "there is no failover if " + rack + " is lost");
    draft.Because("the metadata daemons elsewhere are no majority")
        .Until("metadata runs in three racks");
    if (!MetadataCandidates(view).all.empty() || !HostToRetire(view).empty()) {
      draft.Remedy("wait; the daemons are being moved", {Do::WAIT, "storpoolctl metadata status"});
    } else {
      draft.Remedy(
          "once all hosts are up, add a daemon in another rack and remove one in this; after "
          "'cluster join' a "
          "standby takes over, otherwise see 'help high availability'",
          {"storpoolctl metadata status", "storpoolctl metadata remove DAEMON force"});
    }
  }
}

// Chains that have all their copies, but in too few sites.
void AddCrowdedChains(const WhatIf& what_if, const NodesBySite& sites, const Table& table,
                      uint32_t wanted, Findings& findings) {
  const metadata::Leader& leader = what_if.view().leader;
  const metadata::State& state = leader.state();
  const size_t chains =
      what_if.ExposureOf(table.id(), metadata::Copies::kCurrent, sites, wanted - 1).chains.size();
  if (chains == 0) return;
  const std::string subject = metadata::NameOfTable(state, table);
  FindingDraft draft =
      findings.Add(Finding::DEGRADED, "mirrors-in-too-few-sites", subject,
                   absl::StrCat(chains, " chains of ", subject, " have their copies in fewer than ",
                                wanted, " sites"));
  draft.Because("a site was named or has joined after the data was placed")
      .Until("the copies have moved");
  if (state.cluster().relocator_off()) {
    draft.Remedy("let the relocator move them", {"storpoolctl relocator on"});
  } else if (leader.live().relocation_blocked().empty()) {
    draft.Remedy("wait; this command shows the time left",
                 {Do::WAIT, "storpoolctl governor status"});
  } else {
    draft.Remedy("they cannot move now: " + leader.live().relocation_blocked(),
                 {"storpoolctl site list"});
  }
}

void AddTablesOfSites(const WhatIf& what_if, const metadata::Sites& sites, Findings& findings) {
  const metadata::Leader& leader = what_if.view().leader;
  const metadata::State& state = leader.state();
  NodesBySite nodes;
  for (const auto& [id, node] : state.nodes()) {
    const std::string site = sites.OfNode(node.id());
    if (!site.empty()) nodes[site] |= metadata::OnlyNode(node.id());
  }
  std::map<uint32_t, uint32_t> min_copies = metadata::MinCopiesOfTables(state);
  for (const auto& [id, table] : state.tables()) {
    const absl::StatusOr<placement::Policy> policy = metadata::PolicyOf(state, table);
    if (!policy.ok() || policy->sites < 2) continue;
    AddCrowdedChains(what_if, nodes, table, policy->sites, findings);
    const Template* own = state.records().templates.Find(table.template_id());
    const uint32_t needed = std::max(min_copies[table.id()], own ? own->min_copies() : 0);
    const uint32_t least = std::min(needed, table.replication());
    const AcceptedRisk accepted = metadata::AcceptedRiskOf(table, needed);
    if (least < policy->sites || accepted.host() || accepted.site() ||
        what_if.ExposureOf(table.id(), metadata::Copies::kPlanned, nodes, least).chains.empty()) {
      continue;
    }
    const std::string subject = metadata::NameOfTable(state, table);
    findings
        .Add(Finding::WARNING, "site-loss-stops-writes", subject,
             absl::StrCat("writes to ", subject, " stop if one of ",
                          absl::StrJoin(sites.all(), ", "), " is lost"))
        .Because(absl::StrCat("its minCopies is ", needed, ", and its copies are in only ",
                              policy->sites, " of them"))
        .Until("minCopies is lower, or there is another site")
        .Remedy("accept writes to the copies that remain",
                {own ? remedy::Step("storpoolctl template $0 update minCopies $1", own->name(),
                                    policy->sites - 1)
                     : remedy::Step("storpoolctl template TEMPLATE update minCopies $0",
                                    policy->sites - 1)});
  }
}

}  // namespace

Findings OfSites(const WhatIf& what_if, const Hosts& hosts, const Capacity& capacity) {
  const HostsView& view = what_if.view();
  const metadata::Records& records = view.leader.state().records();
  const metadata::Sites sites(records);
  Findings findings;
  if (!capacity.sites().empty()) AddHostsWithoutSite(records, hosts, findings);
  if (sites.empty()) {
    AddRackWithQuorum(what_if, findings);
    return findings;
  }
  AddLostSites(view, hosts, sites, capacity, findings);
  AddSiteWithQuorum(view, hosts, sites, findings);
  AddTablesOfSites(what_if, sites, findings);
  return findings;
}

}  // namespace storpool::health
