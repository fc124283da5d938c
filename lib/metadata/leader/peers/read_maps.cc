#include "lib/metadata/leader/peers/read_maps.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/strip.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/model/cluster_level.h"
#include "lib/model/host_name.h"

namespace storpool::metadata {
namespace {

ReadMap ReadMapOf(const State& state) {
  ReadMap map;
  if (state.cluster_level() < model::kDirectReadsLevel) return map;
  std::map<std::string, ReadMap::Group> groups;  // by name
  for (const auto& [id, table] : state.tables()) groups[table.place_tail()].add_tables(table.id());
  for (const auto& [id, group] : state.records().groups.all()) {
    const auto used = groups.find(group.name());
    if (used != groups.end()) *used->second.mutable_disks() = group.disks();
  }
  for (auto& [name, group] : groups) *map.add_groups() = std::move(group);
  std::map<uint32_t, ReadMap::Node> nodes;
  for (const auto& [id, record] : state.disks()) {
    nodes[record.disk().node()].add_disks(record.disk().id());
  }
  for (const auto& [id, node] : state.nodes()) {
    ReadMap::Node& shown = *map.add_nodes() = std::move(nodes[node.id()]);
    shown.set_id(node.id());
    shown.set_host(node.host());
    shown.set_rack(node.fault_set());
    if (const Host* host = FindHost(state.records(), node.host())) shown.set_site(host->site());
  }
  return map;
}

}  // namespace

void ReadMaps::OnJoined(const PeerState& peer) {
  Tick();
  Send(peer);
}

void ReadMaps::OnApplied(const Command& command) {
  may_differ_ = true;
  racks_differ_ = racks_differ_ || command.has_change_host() || command.has_enroll_host();
}

void ReadMaps::Tick() {
  if (!std::exchange(may_differ_, false)) return;
  ReadMap map = ReadMapOf(context_.state);
  const bool racks_differ = std::exchange(racks_differ_, false);
  if (!racks_differ && map.SerializeAsString() == map_.SerializeAsString()) return;
  map_ = std::move(map);
  for (const auto& [arrival, peer] : context_.peers.all()) Send(*peer);
}

void ReadMaps::Send(const PeerState& peer) const {
  if (!peer.registered || !peer.hello.client().takes_read_map()) return;
  FromMetadata message;
  ReadMap& map = *message.mutable_read_map() = map_;
  const std::string machine(absl::StripSuffix(peer.hello.host(), model::kClientHostSuffix));
  const bool has_node = std::ranges::count(map.nodes(), machine, &ReadMap::Node::host) > 0;
  map.set_own_host(has_node ? machine : peer.hello.host());
  const Host* host = FindHost(context_.state.records(), peer.hello.host());
  const auto node = std::ranges::find(map.nodes(), map.own_host(), &ReadMap::Node::host);
  if (host != nullptr) map.set_own_site(host->site());
  if (host != nullptr && !host->rack().empty()) {
    map.set_own_rack(host->rack());
  } else if (node != map.nodes().end() && !map.own_host().empty()) {
    map.set_own_rack(node->rack());
  }
  peer.link->Send(message);
}

}  // namespace storpool::metadata
