#include "lib/sim/cut_cases.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

using HostLinks = std::set<HostLink>;
using HostIndexes = std::set<size_t>;

constexpr Duration kServesWithin = Duration::Seconds(15);
constexpr uint32_t kCutChains = 16;

// A witness keeps its vote when the cluster grows, and sites may be named before it joins.
const std::vector<std::string> kSmallLayouts = {
    "Dh",      "DDD",     "DDDh",     "DDDhh",    "DDW",   "DDhW",   "DDhhW",
    "D|D|W",   "Dh|D|W",  "Dh|Dh|W",  "Dhh|D|W",  "D|D|D", "Dh|D|D", "Dh|Dh|D",
    "Dhh|D|D", "D|D|h|W", "Dh|D|h|W", "D|D|hh|W", "DD|D",  "DD|Dh",  "DDh|Dh"};
const std::vector<std::string> kLargeLayouts = {"DDDhhh",    "DDDhhhh",  "DDhhhW",   "Dhh|Dh|W",
                                                "Dhh|Dhh|W", "Dh|Dh|Dh", "Dhh|Dh|Dh"};

std::vector<HostPlan> PlansOf(const std::string& layout) {
  std::vector<HostPlan> plans;
  const std::vector<std::string> sites = absl::StrSplit(layout, '|');
  for (size_t site = 0; site < sites.size(); ++site) {
    for (const char kind : sites[site]) {
      const bool has_site = sites.size() > 1 && kind != 'W';
      plans.push_back({.site = has_site ? absl::StrCat("s", site + 1) : "",
                       .has_daemon = kind != 'h',
                       .is_witness = kind == 'W'});
    }
  }
  return plans;
}

// Between two hosts, two sites, or a host and another site.
std::set<HostLinks> RoutesOf(const std::vector<HostPlan>& plans) {
  std::map<std::string, HostIndexes> ends;
  for (size_t i = 0; i < plans.size(); ++i) {
    ends[absl::StrCat(i)].insert(i);
    if (!plans[i].site.empty()) ends[plans[i].site].insert(i);
  }
  std::set<HostLinks> routes;
  for (const auto& [one, ones] : ends) {
    for (const auto& [other, others] : ends) {
      HostLinks links;
      for (const size_t a : ones) {
        for (const size_t b : others) links.insert(std::minmax(a, b));
      }
      const auto is_loop = [](const HostLink& link) { return link.first == link.second; };
      if (std::ranges::none_of(links, is_loop)) routes.insert(links);
    }
  }
  return routes;
}

// The least of the sets that an exchange of like hosts makes of it.
HostLinks Canonical(const std::vector<HostPlan>& plans, size_t leader, const HostLinks& links) {
  std::vector<size_t> to(plans.size());
  std::iota(to.begin(), to.end(), 0);
  HostLinks least = links;
  while (std::next_permutation(to.begin(), to.end())) {
    bool is_like = to[leader] == leader;
    for (size_t i = 0; is_like && i < plans.size(); ++i) {
      const HostPlan &a = plans[i], &b = plans[to[i]];
      is_like = a.site == b.site && a.has_daemon == b.has_daemon && a.is_witness == b.is_witness;
    }
    HostLinks moved;
    for (const auto& [a, b] : links) moved.insert(std::minmax(to[a], to[b]));
    if (is_like) least = std::min(least, moved);
  }
  return least;
}

std::vector<size_t> LeadersOf(const std::vector<HostPlan>& plans) {
  std::vector<size_t> leaders;
  for (size_t i = 0; i < plans.size(); ++i) {
    if (plans[i].has_daemon && !plans[i].is_witness) leaders.push_back(i);
  }
  return leaders;
}

bool HasQuorum(const std::vector<HostPlan>& plans, const HostIndexes& side) {
  return std::ranges::count_if(side, [&](size_t host) { return plans[host].has_daemon; }) * 2 >
         std::ranges::count_if(plans, &HostPlan::has_daemon);
}

// Hosts that all reach each other.
std::vector<HostIndexes> SidesOf(const std::vector<HostPlan>& plans, const HostLinks& cuts) {
  std::vector<HostIndexes> sides;
  for (uint32_t bits = 1; bits < 1u << plans.size(); ++bits) {
    const auto has = [bits](size_t host) { return (bits >> host & 1) != 0; };
    HostIndexes side;
    bool is_whole = true;
    for (size_t i = 0; i < plans.size(); ++i) {
      const bool is_apart = std::ranges::any_of(cuts, [&](const HostLink& link) {
        return (link.first == i && has(link.second)) || (link.second == i && has(link.first));
      });
      is_whole = is_whole && has(i) != is_apart;  // Whoever could belong to it does.
      if (has(i)) side.insert(i);
    }
    if (is_whole) sides.push_back(side);
  }
  return sides;
}

// Volume "all" is placed as the default template would, and so is "one", of a single chunk. Every
// host has both, and some have more, so that the guests are not spread evenly.
absl::Status SetUpForCuts(HostCluster& hosts, size_t leader, Random& random, uint32_t& needed) {
  SP_RETURN_IF_ERROR(hosts.Start(leader));
  HostIndexes storage;
  std::set<std::string> sites;
  for (size_t i = 0; i < hosts.plans().size(); ++i) {
    if (hosts.plans()[i].is_witness) continue;
    SP_RETURN_IF_ERROR(hosts.Join(i, {}));
    storage.insert(i);
    sites.insert(hosts.plans()[i].site);
  }
  const uint32_t copies = std::min(static_cast<uint32_t>(storage.size()), 3u);
  needed = copies < 3 || sites.size() == 2 || random.OneIn(1, 4) ? 1 : 2;
  SP_RETURN_IF_ERROR(hosts.AddTemplate("t", "flash", copies, needed, kCutChains));
  SP_RETURN_IF_ERROR(hosts.AddVolume("all", "t", kCutChains, storage));
  SP_RETURN_IF_ERROR(hosts.AddVolume("one", "t", 1, storage));
  for (const size_t host : storage) {
    if (!random.OneIn(1, 3)) continue;
    SP_RETURN_IF_ERROR(hosts.AddVolume(absl::StrCat("extra", host), "t", 1, {host}));
  }
  SP_RETURN_IF_ERROR(hosts.AwaitServed());
  SP_RETURN_IF_ERROR(AwaitHealthyStatus(hosts.cluster()));
  hosts.Pass(Duration::Millis(static_cast<int64_t>(5000 + random.Below(1000))));
  return absl::OkStatus();
}

// The volumes for which the side has enough copies.
std::set<std::string> VolumesOfSide(HostCluster& hosts, const HostIndexes& side, uint32_t needed) {
  std::set<std::string> names;
  const auto is_there = [&](uint32_t disk) { return side.contains(HostCluster::HostOfDisk(disk)); };
  for (const auto& [name, volume] : hosts.volumes()) {
    const auto is_enough = [&](const std::set<uint32_t>& disks) {
      return std::cmp_greater_equal(std::ranges::count_if(disks, is_there), needed);
    };
    if (std::ranges::all_of(hosts.MirrorsOf(name), is_enough)) names.insert(name);
  }
  return names;
}

bool Serves(HostCluster& hosts, const HostIndexes& side, const std::set<std::string>& volumes) {
  for (const std::string& name : volumes) {
    for (const auto& [host, probe] : hosts.volumes().at(name).probes) {
      if (side.contains(host) && !(probe.reads() && probe.writes())) return false;
    }
  }
  return true;
}

bool HasWholeSite(HostCluster& hosts) {
  const std::vector<std::set<uint32_t>> mirrors = hosts.MirrorsOf("all");
  return std::ranges::any_of(hosts.plans(), [&](const HostPlan& plan) {
    const auto is_there = [&](uint32_t disk) {
      return hosts.plans()[HostCluster::HostOfDisk(disk)].site == plan.site;
    };
    return std::ranges::all_of(
        mirrors, [&](const auto& disks) { return std::ranges::any_of(disks, is_there); });
  });
}

}  // namespace

std::string CutCase::ToString() const {
  std::string text = absl::StrCat(layout, ", leader ", leader + 1, ", cut");
  for (const auto& [one, other] : cuts) absl::StrAppend(&text, " ", one + 1, "-", other + 1);
  return text;
}

std::vector<CutCase> SmallCutCases() {
  std::vector<CutCase> cases;
  for (const std::string& layout : kSmallLayouts) {
    const std::vector<HostPlan> plans = PlansOf(layout);
    const std::set<HostLinks> routes = RoutesOf(plans);
    std::set<std::string> places;
    for (const size_t leader : LeadersOf(plans)) {
      if (!places.insert(plans[leader].site).second) continue;  // It is like an earlier one.
      std::set<HostLinks> cuts;
      for (const HostLinks& first : routes) {
        for (HostLinks both : routes) {
          both.insert(first.begin(), first.end());
          cuts.insert(Canonical(plans, leader, both));
        }
      }
      for (const HostLinks& cut : cuts)
        cases.push_back({layout, leader, cut, routes.contains(cut)});
    }
  }
  return cases;
}

CutCase DrawLargeCutCase(uint64_t seed) {
  Random random(seed);
  const bool has_more_hosts = random.OneIn(2, 3);
  const std::vector<std::string>& layouts = has_more_hosts ? kLargeLayouts : kSmallLayouts;
  CutCase cut{.layout = layouts[random.Below(layouts.size())], .cuts = {}};
  const std::vector<HostPlan> plans = PlansOf(cut.layout);
  const std::vector<size_t> leaders = LeadersOf(plans);
  cut.leader = leaders[random.Below(leaders.size())];
  const std::set<HostLinks> routes = RoutesOf(plans);
  for (uint64_t count = (has_more_hosts ? 1 : 3) + random.Below(3); count > 0; --count) {
    const HostLinks& route =
        *std::next(routes.begin(), static_cast<int64_t>(random.Below(routes.size())));
    cut.cuts.insert(route.begin(), route.end());
  }
  cut.is_one_route = routes.contains(cut.cuts);
  return cut;
}

absl::StatusOr<bool> RunCutCase(const CutCase& cut, uint64_t seed, bool verbose) {
  HostCluster hosts(seed, PlansOf(cut.layout), {}, verbose);
  Random random(seed);
  uint32_t needed = 0;
  SP_RETURN_IF_ERROR(SetUpForCuts(hosts, cut.leader, random, needed));
  std::map<HostIndexes, std::set<std::string>> able;
  for (const HostIndexes& side : SidesOf(hosts.plans(), cut.cuts)) {
    able[side] = VolumesOfSide(hosts, side, needed);
  }
  size_t most = 0;
  bool may_serve_all = false;
  for (const auto& [side, volumes] : able) {
    if (!HasQuorum(hosts.plans(), side)) continue;
    most = std::max(most, volumes.size());
    may_serve_all = may_serve_all || volumes.contains("all");
  }
  // The leader has a quorum, so a side may serve in the place of another although some of its hosts
  // do not reach the witness, say. It must not serve less.
  std::erase_if(able, [&](const auto& side) {
    if (may_serve_all) return !side.second.contains("all");
    return most == 0 || side.second.size() < (HasQuorum(hosts.plans(), side.first) ? 1 : most);
  });
  for (const HostLink& link : cut.cuts) hosts.Cut(link, true);
  hosts.AskAll();
  hosts.Pass(kServesWithin - Duration::Seconds(1));
  hosts.AskAll();
  hosts.Pass(Duration::Seconds(1));
  const auto serves = [&](const auto& side) { return Serves(hosts, side.first, side.second); };
  if (!able.empty() && std::ranges::none_of(able, serves)) {
    return absl::InternalError(absl::StrCat("6.19: no side serves; minCopies ", needed));
  }
  if (may_serve_all && cut.is_one_route && !HasWholeSite(hosts)) {
    return absl::InternalError("6.19: one bad route has divided a volume between sites");
  }
  hosts.Heal();
  SP_RETURN_IF_ERROR(hosts.AwaitServed());
  return !able.empty();
}

}  // namespace storpool::sim
