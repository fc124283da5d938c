#include "lib/host/survivors.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "lib/host/resumption.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::host {
namespace {

struct Listeners {
  std::string metadata, node;
};

// Hosts that only run a client listen nowhere, and hold nothing.
std::map<std::string, Listeners> ListenersOfHosts(const metadata::Records& r) {
  std::map<std::string, Listeners> all;
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.state() != Host::REMOVED && (host.witness() || !host.enrollment().disks().empty()))
      all[host.name()].metadata = host.enrollment().address();
  }
  for (const auto& [id, node] : r.nodes.all()) all[node.host()].node = node.address();
  return all;
}

void AddVolumesAtRisk(const metadata::Records& r, Survivors& survivors) {
  std::set<uint32_t> disks, exposed, stranded;
  for (const std::string& host : survivors.lost) disks.merge(metadata::DisksOfHost(r, host));
  for (const auto& [id, chain] : r.chains.all()) {
    const auto& members = metadata::LastOpened(chain).members();
    const auto is_lost = [&disks](const ChainMember& one) { return disks.contains(one.disk()); };
    const auto serves_on = [&](const ChainMember& one) {
      return one.role() == CHAIN_ROLE_SERVING && !is_lost(one);
    };
    if (std::ranges::none_of(members, is_lost)) continue;
    exposed.insert(static_cast<uint32_t>(id));
    if (std::ranges::none_of(members, serves_on)) stranded.insert(static_cast<uint32_t>(id));
  }
  for (const auto& [id, volume] : r.volumes.all()) {
    if (volume.deleted() || volume.snapshot() || metadata::SharesOn(r, volume, exposed).empty())
      continue;
    survivors.exposed.push_back(metadata::NameOf(volume));
    if (!metadata::SharesOn(r, volume, stranded).empty())
      survivors.stranded.push_back(metadata::NameOf(volume));
  }
}

}  // namespace

std::vector<std::string> AddressesOfHosts(const metadata::Records& r) {
  std::vector<std::string> addresses;
  for (const auto& [name, at] : ListenersOfHosts(r)) {
    addresses.insert(addresses.end(), {at.metadata, at.node});
  }
  std::erase(addresses, "");
  return addresses;
}

absl::StatusOr<Survivors> FindSurvivors(const metadata::Records& r, const std::string& self,
                                        const std::set<std::string>& answering,
                                        const std::vector<std::string>& without) {
  std::map<std::string, Listeners> hosts = ListenersOfHosts(r);
  hosts.erase(self);
  for (const std::string& name : without) {
    if (hosts.contains(name)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(name, name == self ? " is this host" : " is no witness or host with disks",
                     "; omit 'without' to see the hosts that do not answer"));
  }
  Survivors survivors;
  for (const auto& [name, at] : hosts) {
    const bool answers = answering.contains(at.metadata) || answering.contains(at.node);
    const bool is_lost = without.empty() ? !answers : std::ranges::count(without, name) > 0;
    if (is_lost && answers) {
      return absl::FailedPreconditionError(absl::StrCat(
          "host ", name, " still answers at ", answering.contains(at.node) ? at.node : at.metadata,
          "; do not name it, or switch it off"));
    }
    (is_lost ? survivors.lost : survivors.others).push_back(name);
    if (!is_lost && (answering.contains(at.metadata) || !answers))
      survivors.with_log.push_back(name);
  }
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.state() != Host::REMOVED && host.name() != self && !hosts.contains(host.name()))
      survivors.clients.push_back(host.name());
  }
  AddVolumesAtRisk(r, survivors);
  return survivors;
}

std::string DescribeRisk(const Survivors& survivors) {
  std::string text =
      survivors.lost.empty()
          ? ""
          : absl::StrCat("These hosts must be off, and stay off: ", NameSome(survivors.lost),
                         ".\nIf they are only cut off, the cluster splits in two.\n");
  if (!survivors.exposed.empty()) {
    absl::StrAppend(&text, "If they went on without this host, their writes to these volumes are ",
                    "lost: ", NameSome(survivors.exposed),
                    ".\nIf you have their drives, 'cluster leave force' on all survivors and then "
                    "'cluster rebuild' keep those writes.\n");
  }
  if (!survivors.stranded.empty()) {
    absl::StrAppend(&text, "Only they have current data of these, which stay down unless you give ",
                    "that up: ", NameSome(survivors.stranded), ".\n");
  }
  return text + "The latest changes of the configuration may be lost. All guests must reconnect.\n";
}

}  // namespace storpool::host
