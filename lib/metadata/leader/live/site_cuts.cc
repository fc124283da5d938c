#include "lib/metadata/leader/live/site_cuts.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "lib/metadata/state/volumes/lines.h"

namespace storpool::metadata {
namespace {

constexpr Duration kCutShowsWithin = Duration::Millis(2500);
// With a third site, the choice of the one that leaves can still be undone.
constexpr Duration kCutAmongThreeWaits = Duration::Seconds(1);

using SitePair = std::pair<std::string, std::string>;

std::string SiteOfClient(const State& state, const Sites& sites, uint32_t client) {
  const ClientRecord* known = state.FindClient(client);
  return known == nullptr ? "" : sites.OfHost(known->host());
}

// Both ways round: most nodes of each have a bad link to the other.
std::set<SitePair> SeparatedSites(const State& state, const Sites& sites, const BadLinks& links) {
  std::map<std::string, size_t> up;
  for (const auto& [id, node] : state.nodes()) up[sites.OfNode(node.id())] += node.up();
  std::map<SitePair, std::set<uint32_t>> troubled;  // nodes of the first site
  for (const auto& [one, other] : links.nodes()) {
    const SitePair ends(sites.OfNode(one), sites.OfNode(other));
    if (ends.first == ends.second || ends.first.empty() || ends.second.empty()) continue;
    troubled[ends].insert(one);
    troubled[{ends.second, ends.first}].insert(other);
  }
  std::set<SitePair> separated;
  for (const auto& [ends, nodes] : troubled) {
    if (nodes.size() * 2 > up[ends.first] &&
        troubled.at({ends.second, ends.first}).size() * 2 > up[ends.second]) {
      separated.insert(ends);
    }
  }
  return separated;
}

// A clone reads from the tables of its parents, too.
std::set<uint32_t> TablesOfClient(const State& state, uint32_t client) {
  std::set<uint32_t> tables;
  const auto& all = state.attachments_by_client();
  for (auto it = all.lower_bound({client, 0}); it != all.end() && it->first == client; ++it) {
    const Volume* volume = state.FindVolume(it->second);
    if (volume == nullptr) continue;
    for (const uint32_t table : TablesRead(state.records(), *volume)) tables.insert(table);
  }
  return tables;
}

ChainCompany CompanyOfMembers(const State& state, const LiveView& live, Instant now) {
  const BadLinks& links = live.bad_links();
  std::set<NodePair> apart = links.nodes();
  const std::map<uint32_t, std::set<uint32_t>> of_clients = links.clients();
  if (apart.empty() && of_clients.empty()) return {};
  const Sites sites(state.records());
  const std::map<std::string, std::string> cut_off = CutOffSites(state, sites, live);
  const auto is_ignored = [&](const std::string& site, uint32_t node, Instant since) {
    const std::string other = sites.OfNode(node);
    if (site == other || site.empty() || other.empty()) return false;
    return cut_off.contains(site) || cut_off.contains(other) || now - since < kCutShowsWithin;
  };
  const Duration cut_waits = sites.all().size() > 2 ? kCutAmongThreeWaits : kCutShowsWithin;
  std::set<std::string> due;
  for (const NodePair& ends : apart) {
    const SitePair pair(sites.OfNode(ends.first), sites.OfNode(ends.second));
    if (pair.first == pair.second || now - links.BadSince(ends) < cut_waits) continue;
    due.insert({pair.first, pair.second});
  }
  std::erase_if(apart, [&](const NodePair& ends) {
    return is_ignored(sites.OfNode(ends.first), ends.second, links.BadSince(ends));
  });
  std::map<uint32_t, std::set<uint32_t>> unheard;
  for (const auto& [client, nodes] : of_clients) {
    if (nodes.size() * 2 > state.nodes().size()) continue;  // it is rather its own link
    const std::string site = SiteOfClient(state, sites, client);
    const std::set<uint32_t> tables = TablesOfClient(state, client);
    for (const uint32_t node : nodes) {
      if (is_ignored(site, node, links.BadSince(client, node))) continue;
      for (const uint32_t table : tables) unheard[table].insert(node);
    }
  }
  std::set<uint32_t> leaving;
  for (const auto& [id, node] : state.nodes()) {
    const std::string site = sites.OfNode(node.id());
    if (cut_off.contains(site) && due.contains(site)) leaving.insert(node.id());
  }
  return {std::move(apart), std::move(unheard), std::move(leaving)};
}

}  // namespace

std::map<std::string, std::string> CutOffSites(const State& state, const Sites& sites,
                                               const LiveView& live) {
  std::set<SitePair> separated = SeparatedSites(state, sites, live.bad_links());
  if (separated.empty()) return {};
  std::map<std::string, SiteCopies> copies = CopiesBySite(state.records(), sites);
  std::map<std::string, int64_t> attachments;
  for (const auto& [client, volume] : state.attachments_by_client()) {
    ++attachments[SiteOfClient(state, sites, static_cast<uint32_t>(client))];
  }
  const auto unreached_by_clients = [&](const SitePair& cut, const BadLinks& links) {
    int64_t count = 0;
    for (const auto& [client, nodes] : links.clients()) {
      if (SiteOfClient(state, sites, client) == cut.second) continue;
      count += std::ranges::count(nodes, cut.first, [&](uint32_t n) { return sites.OfNode(n); });
    }
    return count;
  };
  // A site that has left ranks lower for that alone, so the choice outlasts a change of the leader.
  const auto dispensable = [&](const SitePair& cut) {
    const std::string& site = cut.first;
    return std::tuple(-int64_t{copies[site].only},
                      std::ranges::count(separated, site, &SitePair::first),
                      copies[site].current * 2 < copies[site].planned,
                      unreached_by_clients(cut, live.bad_links()), -attachments[site],
                      unreached_by_clients(cut, live.doubted_links()), site);
  };
  std::map<std::string, std::string> cut_off;
  while (!separated.empty()) {
    const SitePair cut = *std::ranges::max_element(separated, {}, dispensable);
    cut_off.insert(cut);
    std::erase_if(separated, [&cut](const SitePair& ends) {
      return ends.first == cut.first || ends.second == cut.first;
    });
  }
  return cut_off;
}

ChainCompany CompanyOf(const State& state, const LiveView& live, Instant now) {
  ChainCompany company = CompanyOfMembers(state, live, now);
  for (const auto& [client, nodes] : live.doubted_links().clients()) {
    if (nodes.size() * 2 > state.nodes().size()) continue;
    for (const uint32_t table : TablesOfClient(state, client)) {
      for (const uint32_t node : nodes) company.Doubt(table, node);
    }
  }
  return company;
}

}  // namespace storpool::metadata
