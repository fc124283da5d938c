#include "lib/health/hosts.h"

#include <algorithm>
#include <set>

#include "lib/base/limits.h"
#include "lib/metadata/state/access/restricted_hosts.h"

namespace storpool::health {
namespace {

std::string WithoutPort(const std::string& address) {
  return address.substr(0, address.rfind(':'));
}

void AddOnce(const std::string& text, google::protobuf::RepeatedPtrField<std::string>& list) {
  if (!text.empty() && std::ranges::count(list, text) == 0) *list.Add() = text;
}

void CountDaemon(bool is_up, HostInfo& info) {
  const HostInfo::Status own = is_up ? HostInfo::UP : HostInfo::DOWN;
  const bool agrees = info.status() == HostInfo::STATUS_UNSPECIFIED || info.status() == own;
  info.set_status(agrees ? own : HostInfo::DEGRADED);
}

void AddDaemonsToHosts(const HostsView& view, Hosts& hosts) {
  const metadata::State& state = view.leader.state();
  const metadata::LiveView& live = view.leader.live();
  for (const auto& [id, node] : state.nodes()) {
    HostInfo& info = hosts[metadata::HostOfNode(state, live, node.id())];
    info.add_nodes(node.id());
    AddOnce(WithoutPort(node.address()), *info.mutable_addresses());
    AddOnce(node.fault_set(), *info.mutable_racks());
    CountDaemon(node.up() && live.node(node.id()).up, info);
  }
  for (const auto& [id, client] : state.clients()) {
    if (client.lease() != 0) continue;
    HostInfo& info = hosts[metadata::HostOfClient(state, live, client.id())];
    info.add_clients(client.id());
    // The connection of a host that has lost power stays open.
    const metadata::PeerFacts facts = live.client(client.id());
    const bool is_up = facts.up && view.now - facts.last_heard < Duration::Millis(kEjectionMs);
    CountDaemon(is_up, info);
    if (!is_up && info.nodes().empty() && IsClientCutOff(view.leader, client.id(), view.now))
      CountDaemon(true, info);
  }
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    HostInfo& info = hosts[HostOfDaemon(view, daemon)];
    const HostInfo::Metadata role = daemon.leads()  ? HostInfo::METADATA_LEADER
                                    : daemon.runs() ? HostInfo::METADATA_FOLLOWER
                                                    : HostInfo::METADATA_DOWN;
    if (info.metadata() == HostInfo::METADATA_NONE || role < info.metadata())
      info.set_metadata(role);
    AddOnce(WithoutPort(daemon.address()), *info.mutable_addresses());
    CountDaemon(daemon.runs(), info);
  }
}

void AddDisksToHosts(const metadata::Leader& leader, Hosts& hosts) {
  for (const auto& [id, record] : leader.state().disks()) {
    const Disk& disk = record.disk();
    HostInfo& info = hosts[metadata::HostOfNode(leader.state(), leader.live(), disk.node())];
    info.add_disks(disk.id());
    if (disk.state() != Disk::UP) {
      if (info.status() == HostInfo::UP) info.set_status(HostInfo::DEGRADED);
      continue;
    }
    info.set_disks_up(info.disks_up() + 1);
    const DiskRoom* room = leader.live().room(disk.id());
    if (room == nullptr) continue;
    info.set_usable_bytes(info.usable_bytes() + room->usable_bytes());
    info.set_stored_bytes(info.stored_bytes() + room->stored_bytes());
  }
}

}  // namespace

// A daemon that has not reported its host yet is on the host of a node with its address.
std::string HostOfDaemon(const HostsView& view, const MetadataStatusAnswer::Daemon& daemon) {
  if (!daemon.host().empty()) return daemon.host();
  std::set<std::string> hosts;
  for (const auto& [id, node] : view.leader.state().nodes()) {
    if (WithoutPort(node.address()) == WithoutPort(daemon.address())) hosts.insert(node.host());
  }
  return hosts.size() == 1 ? *hosts.begin() : "";
}

bool MayBeCutOff(const metadata::Leader& leader, uint32_t client) {
  const metadata::State& state = leader.state();
  const metadata::LiveView& live = leader.live();
  if (live.IsHeardByNode(client)) return true;
  const std::string host = metadata::HostOfClient(state, live, client);
  return host.empty() || std::ranges::none_of(state.nodes(), [&](const auto& node) {
           const uint32_t id = node.second.id();
           return node.second.up() && live.node(id).up &&
                  metadata::HostOfNode(state, live, id) == host;
         });
}

bool IsClientCutOff(const metadata::Leader& leader, uint32_t client, Instant now) {
  constexpr Duration kStillHeardFor = Duration::Seconds(6);  // by nodes, after it has died
  constexpr Duration kReportCountsFor = Duration::Seconds(2);
  const metadata::PeerFacts facts = leader.live().client(client);
  Instant first_met = now;  // A new leader may not have been found yet.
  for (const auto& [id, node] : leader.state().nodes()) {
    const metadata::PeerFacts of_node = leader.live().node(node.id());
    if (of_node.up) first_met = std::min(first_met, of_node.registered_at);
  }
  const Instant silent_since = std::max(facts.last_heard, first_met);
  return !facts.stopped &&
         leader.live().IsHeardByNode(
             client, std::max(silent_since + kStillHeardFor, now - kReportCountsFor));
}

bool IsWholeHostDown(const HostInfo& info) {
  const int daemons =
      info.nodes_size() + info.clients_size() + (info.metadata() != HostInfo::METADATA_NONE);
  return info.status() == HostInfo::DOWN && daemons > 1;
}

Hosts AllHosts(const HostsView& view) {
  Hosts hosts;
  for (const auto& [key, host] : view.leader.state().records().hosts.all()) {
    HostInfo& info = hosts[host.name()];
    *info.mutable_host() = host;
    if (host.has_restriction()) info.mutable_host()->mutable_restriction()->clear_token_digest();
    info.set_revoked(metadata::IsRevoked(view.leader.state(), host));
    AddOnce(host.rack(), *info.mutable_racks());
    if (host.state() == Host::REMOVING) *info.mutable_removal() = PlanRemoval(view, host).progress;
  }
  AddDaemonsToHosts(view, hosts);
  AddDisksToHosts(view.leader, hosts);
  hosts.erase("");  // daemons of older releases
  for (auto& [name, info] : hosts) {
    info.mutable_host()->set_name(name);
    if (info.status() == HostInfo::STATUS_UNSPECIFIED) info.set_status(HostInfo::DOWN);
  }
  return hosts;
}

}  // namespace storpool::health
