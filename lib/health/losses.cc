// Losses in people's words: what a request names, and the line that says what a cluster survives.
#include <algorithm>
#include <ranges>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/health/metadata_health.h"
#include "lib/health/what_if.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/errors.h"

namespace storpool::health {
namespace {

using DomainsByName = std::map<std::string, HostNames>;

constexpr int kLostThingsMax = 8192;
constexpr size_t kDomainsNamedMax = 3;

absl::Status NoSuch(const std::string& kind, const std::string& name, const std::string& list) {
  return metadata::ObjectDoesNotExist(
      absl::StrCat("there is no ", kind, " '", name, "'; '", list, "' shows all"));
}

absl::StatusOr<HostNames> WitnessOf(const WhatIf& what_if) {
  const Host* witness = metadata::FindWitness(what_if.view().leader.state().records());
  if (witness == nullptr) return metadata::ObjectDoesNotExist("the cluster has no witness");
  return HostNames{witness->name()};
}

absl::StatusOr<HostNames> EndOfLink(const std::string& name, const WhatIf& what_if) {
  const FailureDomains& domains = what_if.domains();
  if (domains.hosts.contains("host " + name)) return domains.hosts.at("host " + name);
  if (domains.sites.contains("site " + name)) return domains.sites.at("site " + name);
  if (name == "witness") return WitnessOf(what_if);
  return NoSuch("host or site", name, "host list");
}

// Without its site, a name means the racks of that name in all sites.
absl::Status AddHostsOf(const std::string& kind, const std::string& name,
                        const DomainsByName& domains, HostNames& hosts) {
  bool is_known = false;
  const std::string whole = kind + " " + name, in_site = "/" + name;
  for (const auto& [called, its_hosts] : domains) {
    if (called != whole && !called.ends_with(in_site)) continue;
    hosts.insert(its_hosts.begin(), its_hosts.end());
    is_known = true;
  }
  return is_known ? absl::OkStatus() : NoSuch(kind, name, "host list");
}

// Those whose loss is not survived.
std::vector<std::string> FatalOf(const WhatIf& what_if, const DomainsByName& domains) {
  std::vector<std::string> fatal;
  for (const auto& [name, hosts] : domains) {
    if (!what_if.Survives({.hosts = hosts})) fatal.push_back(name);
  }
  return fatal;
}

// Racks and sites count only where data lies in several.
DomainsByName IfSeveral(const WhatIf& what_if, const DomainsByName& domains) {
  const auto has_nodes = [&](const auto& domain) { return what_if.NodesOf(domain.second) != 0; };
  return std::ranges::count_if(domains, has_nodes) > 1 ? domains : DomainsByName();
}

std::string NotOf(const std::vector<std::string>& fatal, const DomainsByName& domains,
                  const WhatIf& what_if, const std::string& kind) {
  const bool are_all = std::ranges::all_of(domains, [&](const auto& domain) {
    return std::ranges::count(fatal, domain.first) > 0 ||
           (what_if.NodesOf(domain.second) & what_if.TopologyWith(metadata::Copies::kCurrent).up) ==
               0;
  });
  if (are_all) return "no " + kind;
  if (fatal.size() <= kDomainsNamedMax) return "not " + absl::StrJoin(fatal, " or ");
  return absl::StrCat("not every ", kind);
}

}  // namespace

std::string Counted(size_t count, const std::string& noun) {
  return absl::StrCat(count, " ", noun, count == 1 ? "" : "s");
}

void NoteUnheardSuccessors(const HostsView& view, MetadataStatusAnswer& status) {
  Voting after(view.metadata);
  after.Lose(
      [](const Voting::Part& part) { return part.daemon != nullptr && part.daemon->leads(); });
  std::vector<std::string> names;
  for (const Voting::Part* next : after.Leaders()) {
    if (NodesMissing(view, *next->daemon) == 0) return;
    names.push_back(NameOfDaemon(*next->daemon));
  }
  if (names.empty() || status.stands_still()) return;
  status.set_outlook(
      absl::StrCat("if the leader is lost, volumes may stop: some nodes cannot reach ",
                   absl::StrJoin(names, " or "), "; see 'explain'"));
  status.add_warnings(status.outlook());
}

absl::StatusOr<Loss> LossOf(const WhatIfRequest& request, const WhatIf& what_if) {
  const FailureDomains& domains = what_if.domains();
  if (request.disks_size() + request.hosts_size() + request.racks_size() + request.sites_size() +
          request.links_size() >
      kLostThingsMax) {
    return metadata::InvalidParam(absl::StrCat("name at most ", kLostThingsMax, " things"));
  }
  Loss loss;
  for (const uint32_t disk : request.disks()) {
    if (what_if.view().leader.state().FindDisk(disk) == nullptr) {
      return NoSuch("disk", absl::StrCat(disk), "disk list");
    }
    loss.disks.insert(disk);
  }
  for (const std::string& name : request.hosts()) {
    SP_RETURN_IF_ERROR(AddHostsOf("host", name, domains.hosts, loss.hosts));
  }
  for (const std::string& name : request.racks()) {
    SP_RETURN_IF_ERROR(AddHostsOf("rack", name, domains.racks, loss.hosts));
  }
  for (const std::string& name : request.sites()) {
    SP_RETURN_IF_ERROR(AddHostsOf("site", name, domains.sites, loss.hosts));
  }
  if (request.witness()) {
    SP_ASSIGN_OR_RETURN(HostNames witness, WitnessOf(what_if));
    loss.hosts.merge(witness);
  }
  std::set<std::pair<HostNames, HostNames>> links;
  for (const WhatIfRequest::Link& link : request.links()) {
    SP_ASSIGN_OR_RETURN(HostNames ones, EndOfLink(link.one(), what_if));
    SP_ASSIGN_OR_RETURN(HostNames others, EndOfLink(link.other(), what_if));
    if (ones == others) return metadata::InvalidParam("a link needs two different ends");
    // From a host to the rest of its own site.
    HostNames& larger = ones.size() > others.size() ? ones : others;
    for (const std::string& host : &larger == &ones ? others : ones) larger.erase(host);
    links.emplace(std::move(ones), std::move(others));
  }
  loss.links.assign(links.begin(), links.end());
  return loss;
}

Survival SurvivalOf(const WhatIf& what_if) {
  Survival survival;
  if (what_if.view().leader.state().tables().empty()) return survival;
  const DomainsByName& hosts = what_if.domains().hosts;
  const DomainsByName racks = IfSeveral(what_if, what_if.domains().racks);
  const DomainsByName sites = IfSeveral(what_if, what_if.domains().sites);
  const std::vector<std::string> fatal_hosts = FatalOf(what_if, hosts),
                                 fatal_racks = FatalOf(what_if, racks),
                                 fatal_sites = FatalOf(what_if, sites);
  survival.set_any_disk(what_if.SurvivesAnyDisk());
  survival.set_any_host(fatal_hosts.empty());
  survival.set_any_rack(!racks.empty() && fatal_racks.empty());
  survival.set_any_site(!sites.empty() && fatal_sites.empty());
  for (const auto* fatal : {&fatal_hosts, &fatal_racks, &fatal_sites}) {
    survival.mutable_except()->Add(fatal->begin(), fatal->end());
  }
  std::vector<std::string> yes, no;
  if (survival.any_host() || survival.any_disk()) {
    yes.emplace_back(survival.any_host() ? "any one host" : "any one disk");
  }
  if (survival.any_rack()) yes.emplace_back("any one rack");
  if (survival.any_site()) yes.emplace_back(sites.size() == 2 ? "either site" : "any one site");
  if (yes.empty()) no.emplace_back("not every disk");
  if (!fatal_hosts.empty()) no.push_back(NotOf(fatal_hosts, hosts, what_if, "host"));
  if (!fatal_racks.empty()) no.push_back(NotOf(fatal_racks, racks, what_if, "rack"));
  if (!fatal_sites.empty()) no.push_back(NotOf(fatal_sites, sites, what_if, "site"));
  survival.set_text(absl::StrCat(absl::StrJoin(yes, ", or "),
                                 yes.empty() || no.empty() ? "" : ", but ",
                                 absl::StrJoin(no, ", and ")));
  return survival;
}

}  // namespace storpool::health
