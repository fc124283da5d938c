#include "lib/api/reconnects.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "lib/metadata/leader/leader.h"

namespace storpool::api {
namespace {

// A retirement can end a connection twice: at metadata, and then at the peer.
constexpr int kRepeatsMax = 2;
// Restore mode lasts five seconds at least, and a newer state begins it anew.
constexpr Duration kRestoreReportsTime = Duration::Seconds(15);

struct NeededPeers {
  std::set<uint32_t> nodes;
  std::set<uint32_t> clients;
  bool reports = false;  // of the nodes that are up, for which restore mode waits
};

template <class... Requests>
bool IsRequestOf(const google::protobuf::Message& request) {
  return ((request.GetDescriptor() == Requests::descriptor()) || ...);
}

void AddClientsOf(const metadata::State& state, const std::string& name, NeededPeers& needed) {
  const absl::StatusOr<Volume> volume = state.FindVolume(name);
  if (!volume.ok()) return;
  auto it = state.attachments().lower_bound({volume->id(), 0});
  for (; it != state.attachments().end() && it->first.first == volume->id(); ++it) {
    needed.clients.insert(it->second.attachment().client());
  }
}

void AddClientsFor(const ReassignRequest& request, const metadata::State& state,
                   NeededPeers& needed) {
  for (const ReassignRequest::One& entry : request.entries()) {
    if (!entry.force()) AddClientsOf(state, entry.volume(), needed);
    // Without a timeout it waits only for the clients that are up.
    if (!request.wait() || !request.has_timeout_seconds() || request.timeout_seconds() != 0) {
      continue;
    }
    needed.clients.insert(entry.rw().begin(), entry.rw().end());
    needed.clients.insert(entry.ro().begin(), entry.ro().end());
  }
}

bool MayMoveVolume(const google::protobuf::Message& request) {
  const auto* update = dynamic_cast<const VolumeUpdateRequest*>(&request);
  return update != nullptr &&
         (update->has_template_name() || update->has_replication() || update->has_place_all() ||
          update->has_place_head() || update->has_place_tail() || update->cancel_move());
}

// Those whose connection decides the answer. Attaches and snapshots wait for peers by themselves.
NeededPeers PeersNeededBy(const google::protobuf::Message& request, const metadata::State& state) {
  NeededPeers needed;
  const bool needs_all = IsRequestOf<ClusterShutdownRequest, HostRemoveRequest, HostForgetRequest,
                                     SecretRotateRequest>(request);
  bool needs_clients = needs_all;
  if (const auto* detach = dynamic_cast<const DetachRequest*>(&request)) {
    if (!detach->force()) AddClientsOf(state, detach->volume(), needed);
    if (!detach->all() && detach->client() != 0) {
      std::erase_if(needed.clients, [detach](uint32_t id) { return id != detach->client(); });
    }
  } else if (const auto* reconnect = dynamic_cast<const AttachReconnectRequest*>(&request)) {
    AddClientsOf(state, reconnect->volume(), needed);
  } else if (const auto* reassign = dynamic_cast<const ReassignRequest*>(&request)) {
    AddClientsFor(*reassign, state, needed);
  } else if (const auto* status = dynamic_cast<const ClientStatusRequest*>(&request)) {
    needs_clients = status->wait() && status->client() == 0;
    if (status->wait() && !needs_clients) needed.clients.insert(status->client());
  } else if (const auto* forget = dynamic_cast<const ServiceForgetRequest*>(&request)) {
    forget->has_client() ? needed.clients.insert(forget->client())
                         : needed.nodes.insert(forget->node());
  }
  const auto* confirm = dynamic_cast<const RollbackConfirmRequest*>(&request);
  const bool confirms = confirm != nullptr && !confirm->keep_this_side();
  needed.reports =
      state.cluster().restoring() && (confirms || IsRequestOf<ServiceForgetRequest>(request));
  if (needs_clients) {
    for (const auto& [id, client] : state.clients()) needed.clients.insert(client.id());
  }
  if (needs_all || needed.reports || MayMoveVolume(request) ||
      IsRequestOf<DiskScrubRequest, DiskAddRequest, DiskRemoveRequest, DiskLocateRequest,
                  SpaceListRequest, TrashListRequest, SnapshotChangesRequest, RecoverRequest,
                  RecoverStatusRequest, WhatIfRequest, MaintenanceStatusRequest,
                  MaintenanceSetRequest>(request)) {
    for (const auto& [id, node] : state.nodes()) needed.nodes.insert(node.id());
  }
  return needed;
}

bool MayBeBackSoon(const metadata::Leader& leader, const env::Clock& clock,
                   const metadata::PeerFacts& peer) {
  if (peer.up || peer.stopped) return false;
  if (peer.change != 0) {
    return clock.Now() - std::max(peer.last_heard, peer.down_since) < kReconnectTime;
  }
  const Duration led = Duration::Seconds(clock.WallSeconds() - leader.live().started_seconds());
  return led >= Duration() && led < kReconnectTime;
}

struct PeersCommand {
  metadata::Leader& leader;
  const env::Clock& clock;
  NeededPeers needed;
  std::unique_ptr<google::protobuf::Message> request;
  metadata::Caller caller;
  CommandHandler handler;
  Commands::Ended ended;
  int repeats = 0;

  bool HasPeerReconnecting() const {
    const auto node_is = [this](uint32_t id) { return IsNodeReconnecting(leader, clock, id); };
    const auto client_is = [this](uint32_t id) {
      return leader.state().FindClient(id) != nullptr &&
             MayBeBackSoon(leader, clock, leader.live().client(id));
    };
    const auto is_up = [this](uint32_t id) { return leader.live().node(id).up; };
    if (needed.reports && std::ranges::any_of(leader.state().cluster().restore_waits_for(), is_up))
      return true;
    return std::ranges::any_of(needed.nodes, node_is) ||
           std::ranges::any_of(needed.clients, client_is);
  }

  // `began` is the number of the last coming or going before the handler was called.
  bool MustBeRepeated(const absl::Status& outcome, uint64_t began) const {
    const AdminMethod method = MethodOf(*request);
    const bool is_failed_order = method.effect == AdminMethod::Effect::kDirect &&
                                 method.resend == AdminMethod::Resend::kAlways && !outcome.ok();
    if (!(method.is_query() || is_failed_order) || repeats == kRepeatsMax) return false;
    const metadata::LiveView& live = leader.live();
    return std::ranges::any_of(needed.nodes,
                               [&](auto id) { return live.node(id).change > began; }) ||
           std::ranges::any_of(needed.clients,
                               [&](auto id) { return live.client(id).change > began; });
  }
};

void RunWhenConnected(const std::shared_ptr<PeersCommand>& command) {
  const auto run = [command](const absl::Status& waited) {
    if (absl::IsCancelled(waited)) return command->ended(waited);
    const uint64_t began = command->leader.live().last_change();
    command->handler(*command->request, [command, began](absl::Status outcome) {
      if (!command->MustBeRepeated(outcome, began)) return command->ended(std::move(outcome));
      ++command->repeats;
      RunWhenConnected(command);
    });
  };
  if (!command->HasPeerReconnecting()) return run(absl::OkStatus());
  // A detach that went on waiting for an attachment that is gone would end the next one.
  const auto may_run = [command](const metadata::State& state, const auto&) {
    command->needed = PeersNeededBy(*command->request, state);
    return !command->HasPeerReconnecting();
  };
  command->leader.WaitUntil(may_run, command->needed.reports ? kRestoreReportsTime : kReconnectTime,
                            run, command->caller);
}

}  // namespace

bool IsNodeReconnecting(const metadata::Leader& leader, const env::Clock& clock, uint32_t id) {
  const Node* node = leader.state().FindNode(id);
  return node != nullptr && node->up() && MayBeBackSoon(leader, clock, leader.live().node(id));
}

void RunAcrossReconnects(metadata::Leader& leader, const env::Clock& clock,
                         const google::protobuf::Message& request, const metadata::Caller& caller,
                         const CommandHandler& handler, Commands::Ended ended) {
  NeededPeers needed = PeersNeededBy(request, leader.state());
  if (needed.nodes.empty() && needed.clients.empty()) return handler(request, std::move(ended));
  std::unique_ptr<google::protobuf::Message> copy(request.New());
  copy->CopyFrom(request);
  RunWhenConnected(std::make_shared<PeersCommand>(PeersCommand{
      leader, clock, std::move(needed), std::move(copy), caller, handler, std::move(ended)}));
}

}  // namespace storpool::api
