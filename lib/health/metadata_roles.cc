#include "lib/health/metadata_roles.h"

#include <algorithm>
#include <map>

#include "lib/health/metadata_health.h"
#include "lib/health/voting.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"

namespace storpool::health {
namespace {

// What fails together with a host: its site, or in a cluster without sites its rack.
class Places {
 public:
  explicit Places(const metadata::State& state)
      : records_(state.records()),
        sites_(records_),
        by_rack_(sites_.empty() && state.cluster_level() >= kRackVotesLevel) {}

  // Empty if it fails alone.
  std::string SharedBy(const std::string& name) const {
    const Host* host = by_rack_ ? metadata::FindHost(records_, name) : nullptr;
    return host != nullptr && !host->rack().empty() ? "rack " + host->rack() : sites_.OfHost(name);
  }
  std::string Of(const std::string& host) const {
    const std::string shared = SharedBy(host);
    return shared.empty() ? "host " + host : shared;
  }
  bool exist() const { return by_rack_ || !sites_.empty(); }

 private:
  static constexpr uint32_t kRackVotesLevel = 6;  // Older daemons may not know how to retire.

  const metadata::Records& records_;
  const metadata::Sites sites_;
  const bool by_rack_;
};

bool CanStandBy(const Host& host) { return host.witness() || !host.enrollment().disks().empty(); }

}  // namespace

std::set<std::string> StandbyHosts(const HostsView& view) {
  std::set<std::string> members, standbys;
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    members.insert({daemon.address(), HostOfDaemon(view, daemon)});
  }
  const metadata::LiveView& live = view.leader.live();
  // After a restore, another host may run a client with the id that was reserved for this one.
  const auto is_up = [&live](const Host& host) {
    const uint32_t id = host.enrollment().id();
    return host.witness() ? live.client(id).up && live.client(id).host == host.name()
                          : live.node(id).up;
  };
  for (const auto& [key, host] : view.leader.state().records().hosts.all()) {
    const Host::Enrollment& enrollment = host.enrollment();
    if (host.state() == Host::ACTIVE && CanStandBy(host) && !members.contains(host.name()) &&
        !members.contains(enrollment.address()) && is_up(host)) {
      standbys.insert(host.name());
    }
  }
  return standbys;
}

// Two daemons are less available than one, so a second joins only on the way to three, or to take
// over from a host that leaves. A fourth joins to take over from a site or rack that has two.
RoleCandidates MetadataCandidates(const HostsView& view) {
  const metadata::Records& records = view.leader.state().records();
  if (records.cluster.restoring() || view.metadata.daemons().empty()) return {};
  const Places known(view.leader.state());
  std::set<std::string> places, racks;
  size_t staying = 0, leaders = 0;
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    const std::string name = HostOfDaemon(view, daemon);
    const Host* host = metadata::FindHost(records, name);
    if (host != nullptr && host->state() != Host::ACTIVE) continue;
    ++staying;
    leaders += host == nullptr || !host->witness();
    places.insert(known.Of(name.empty() ? daemon.address() : name));
    if (host != nullptr) racks.insert(host->rack());
  }
  const std::set<std::string> standbys = StandbyHosts(view);
  std::set<std::string> all = standbys, in_other_places, in_other_racks;
  if (leaders == 0) {
    std::erase_if(all, [&](const std::string& host) { return metadata::IsWitness(records, host); });
  } else if (staying + standbys.size() < kMetadataDaemonsWanted) {
    return {};
  }
  for (const std::string& name : all) {
    if (places.contains(known.Of(name))) continue;
    in_other_places.insert(name);
    if (!racks.contains(metadata::FindHost(records, name)->rack())) in_other_racks.insert(name);
  }
  if (staying >= kMetadataDaemonsWanted) {
    const bool spreads = known.exist() && places.size() < kMetadataDaemonsWanted;
    all = spreads ? in_other_places : std::set<std::string>();
  }
  if (all.empty()) return {};
  if (in_other_places.empty()) return {all, all};
  return {all, in_other_racks.empty() ? in_other_places : in_other_racks};
}

std::string PlaceWithQuorum(const HostsView& view) {
  const Places places(view.leader.state());
  std::map<std::string, int> daemons;
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    ++daemons[places.SharedBy(HostOfDaemon(view, daemon))];
  }
  std::string worst;
  int most = 0;
  for (const auto& [place, count] : daemons) {
    const auto is_there = [&, &place = place](const Voting::Part& part) {
      return part.daemon != nullptr && places.SharedBy(HostOfDaemon(view, *part.daemon)) == place;
    };
    if (place.empty() || count <= most ||
        Voting::Intact(view.metadata).Lose(is_there).Continues()) {
      continue;
    }
    worst = place;
    most = count;
  }
  return worst;
}

std::string HostToRetire(const HostsView& view) {
  const MetadataStatusAnswer& status = view.metadata;
  const metadata::Records& records = view.leader.state().records();
  const std::string place = PlaceWithQuorum(view);
  if (place.empty() || !status.etcd_is_own() ||
      std::cmp_less_equal(status.daemons_size(), kMetadataDaemonsWanted) ||
      std::ranges::count_if(status.etcd(), Votes) != status.daemons_size()) {
    return "";
  }
  const Places places(view.leader.state());
  std::string chosen;
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    const std::string name = HostOfDaemon(view, daemon);
    const Host* host = metadata::FindHost(records, name);
    if (host != nullptr && host->state() != Host::ACTIVE) return "";  // That daemon goes first.
    if (host != nullptr && CanStandBy(*host) && !daemon.leads() && places.SharedBy(name) == place) {
      chosen = std::max(chosen, name);
    }
  }
  return chosen;
}

}  // namespace storpool::health
