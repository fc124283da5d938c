#include "lib/health/sites.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "lib/metadata/leader/live/serving_group.h"
#include "lib/metadata/state/cluster/sites.h"

namespace storpool::health {

void AddSites(const HostsView& view, const Hosts& hosts, Capacity& capacity) {
  const metadata::State& state = view.leader.state();
  std::map<std::string, SiteInfo> infos;
  const metadata::Sites in_effect(state.records());
  for (const auto& [name, host] : hosts) {
    const bool is_of_pair = !in_effect.are_named() && !in_effect.OfHost(name).empty();
    const std::string& site = is_of_pair ? name : host.host().site();
    if (site.empty()) continue;
    SiteInfo& info = infos[site];
    // A metadata daemon counts as running for a while after it is lost.
    const auto is_heard = [&view](uint32_t client) {
      const metadata::PeerFacts facts = view.leader.live().client(client);
      return facts.up && view.now - facts.last_heard < Duration::Millis(kEjectionMs);
    };
    const bool is_down = host.nodes().empty()
                             ? host.status() == HostInfo::DOWN
                             : !view.leader.live().node(host.nodes(0)).up && host.disks_up() == 0 &&
                                   std::ranges::none_of(host.clients(), is_heard);
    const SiteInfo::Status own = is_down                         ? SiteInfo::DOWN
                                 : host.status() == HostInfo::UP ? SiteInfo::UP
                                                                 : SiteInfo::DEGRADED;
    info.set_status(info.hosts().empty() || info.status() == own ? own : SiteInfo::DEGRADED);
    info.add_hosts(name);
    info.set_metadata_daemons(info.metadata_daemons() +
                              (host.metadata() != HostInfo::METADATA_NONE));
    info.set_usable_bytes(info.usable_bytes() + host.usable_bytes());
    info.set_stored_bytes(info.stored_bytes() + host.stored_bytes());
  }
  if (infos.empty()) return;
  const metadata::Sites sites(state.records());
  const auto cut_off = metadata::CutOffSites(state, view.leader.live());
  for (auto& [name, info] : infos) {
    info.set_name(name);
    if (info.status() != SiteInfo::DOWN && cut_off.contains(sites.OfHost(info.hosts(0)))) {
      info.set_status(SiteInfo::CUT_OFF);
    }
    *capacity.add_sites() = std::move(info);
  }
}

}  // namespace storpool::health
