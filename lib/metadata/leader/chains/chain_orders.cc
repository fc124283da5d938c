#include "lib/metadata/leader/chains/chain_orders.h"

#include <algorithm>
#include <map>

namespace storpool::metadata {
namespace {

// Messages stay far below gRPC's limit of 4 MiB.
constexpr int kConfigsPerMessage = 1024;
constexpr int kRaisesPerMessage = 1 << 16;

}  // namespace

void SendNames(const Context& context, const std::set<uint32_t>& chains) {
  if (context.state.cluster().restoring()) return;  // Members may know a later opened config.
  std::map<uint32_t, FromMetadata> by_node;
  std::map<uint32_t, int> raises_in;  // what is collected for a node
  const auto send = [&](uint32_t node, FromMetadata& message) {
    context.peers.Send(PeerKind::kNode, node, message);
    message.Clear();
  };
  for (uint32_t raw : chains) {
    const ChainRecord* chain = context.state.FindChain(raw);
    if (chain == nullptr || chain->config().named().opened()) continue;
    for (const ChainMember& m : chain->config().named().members()) {
      const DiskRecord* disk = context.state.FindDisk(m.disk());
      if (m.role() != CHAIN_ROLE_SERVING || disk == nullptr) continue;  // R21: syncing ones not
      FromMetadata& message = by_node[disk->disk().node()];
      *message.mutable_names()->add_configs() = chain->config();
      int& raises = raises_in[disk->disk().node()];
      raises += chain->config().raises_size();
      if (message.names().configs_size() < kConfigsPerMessage && raises < kRaisesPerMessage)
        continue;
      send(disk->disk().node(), message);
      raises = 0;
    }
  }
  for (auto& [node, message] : by_node) {
    if (message.has_names()) send(node, message);
  }
}

void SendOpened(const Context& context, const std::set<uint32_t>& chains) {
  if (context.state.cluster().restoring()) return;
  std::map<uint32_t, Opened> opened;
  for (uint32_t raw : chains) {
    const ChainRecord* chain = context.state.FindChain(raw);
    if (chain == nullptr || !chain->config().named().opened()) continue;
    const ChainConfig& config = chain->config().named();
    for (const ChainMember& m : config.members()) {
      const DiskRecord* disk = context.state.FindDisk(m.disk());
      if (disk != nullptr) *opened[disk->disk().node()].add_configs() = config;
    }
  }
  for (auto& [node, all] : opened) {
    PeerState* peer = context.peers.Find(PeerKind::kNode, node);
    if (peer == nullptr) continue;
    for (int at = 0; at < all.configs_size(); at += kConfigsPerMessage) {
      FromMetadata message;
      const int end = std::min(at + kConfigsPerMessage, all.configs_size());
      for (int i = at; i < end; ++i) *message.mutable_opened()->add_configs() = all.configs(i);
      peer->link->Send(message);
    }
  }
}

void SendChainsOf(const Context& context, const std::set<uint32_t>& disks) {
  std::set<uint32_t> unopened, opened;
  for (uint32_t disk : disks) {
    for (uint32_t raw : context.state.ChainsOfDisk(disk)) {
      const ChainConfig& named = context.state.FindChain(raw)->config().named();
      (named.opened() ? opened : unopened).insert(raw);
    }
  }
  SendOpened(context, opened);
  SendNames(context, unopened);
}

}  // namespace storpool::metadata
