// Nodes and clients come, speak and go: which part hears of it. Every message is safe to repeat and
// to come late.
#include <memory>
#include <set>

#include "lib/metadata/leader/chains/chain_orders.h"
#include "lib/metadata/leader/chains/drop_orders.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/leader/volumes/attachment_reports.h"

namespace storpool::metadata {

void Leader::OnPeer(control::Peer* peer) { peers_.Add(restricted_peers_.Add(peer)); }

void Leader::OnPeerGone(control::Peer* peer, bool refused) {
  OnLinkGone(restricted_peers_.LinkOf(peer), refused);
  restricted_peers_.Remove(peer);
}

void Leader::OnLinkGone(control::Peer* link, bool refused) {
  const std::shared_ptr<PeerState> state = peers_.StateOf(link);
  if (state == nullptr) return;
  peers_.Remove(link);
  if (!state->registered || is_replaced_) return;
  if (state->kind == PeerKind::kNode) {
    live_.SetUp(live_.FactsOfNode(state->id), false);
    if (!host_orders_.nodes_are_stopping()) ejection_.OnNodeGone(state->id, refused);
  } else {
    live_.SetUp(live_.FactsOfClient(state->id), false);
    live_.FactsOfClient(state->id).down_since = reactor_.Now();
  }
  Changed();
}

void Leader::OnPeerMessage(control::Peer* peer, const ToMetadata& message) {
  control::Peer* const link = restricted_peers_.LinkOf(peer);
  if (link == peer) return OnLinkMessage(link, message);
  if (const auto screened = restricted_peers_.Screen(peer, message)) OnLinkMessage(link, *screened);
}

void Leader::OnLinkMessage(control::Peer* link, const ToMetadata& message) {
  const std::shared_ptr<PeerState> state = peers_.StateOf(link);
  if (state == nullptr || is_replaced_) return;
  if (message.message_case() == ToMetadata::kRegister) {
    registration_.OnRegister(state, message.register_());
    return;
  }
  if (message.has_visit()) return registration_.OnVisit(*state, message.visit());
  if (!state->registered) return;  // nothing else is heard before
  if (state->kind == PeerKind::kNode) {
    live_.FactsOfNode(state->id).Hear(reactor_.Now());
    ejection_.OnHeard(state->id);
  } else {
    live_.FactsOfClient(state->id).Hear(reactor_.Now());
  }
  switch (message.message_case()) {
    case ToMetadata::kHeartbeat:
      return OnHeartbeat(*state, message.heartbeat());
    case ToMetadata::kSubscribe:
      rollback_guard_.OnSubscribe(*state, message.subscribe());
      return map_news_.OnSubscribe(*state, message.subscribe());
    case ToMetadata::kAlarm:
      context_.AddAlarm(NameOf(*state), message.alarm().text());
      return context_.live.SetObjectsOfLastAlarm(message.alarm());
    case ToMetadata::kMet:
      return history_guard_.OnMet(message.met());
    case ToMetadata::kSuspect:
      return ejection_.OnSuspect(*state, message.suspect());
    case ToMetadata::kReport:
      return report_orders_.OnAnswer(*state, message.report());
    case ToMetadata::kAttachmentReady:
      return OnAttachmentReady(context_, *state, message.attachment_ready());
    default:
      if (state->kind == PeerKind::kNode) return OnNodeMessage(*state, message);
      OnClientMessage(*state, message);
  }
}

void Leader::OnNodeMessage(const PeerState& peer, const ToMetadata& message) {
  switch (message.message_case()) {
    case ToMetadata::kOpenReady:
      return openings_.OnReady(peer, message.open_ready());
    case ToMetadata::kLevelFailed:
      return membership_.OnLevelFailed(peer, message.level_failed());
    case ToMetadata::kPromotable:
      return membership_.OnPromotable(peer, message.promotable());
    case ToMetadata::kRaised:
      return fences_.OnRaised(peer, message.raised());
    case ToMetadata::kDropped:
      return OnDropped(context_, peer, message.dropped());
    case ToMetadata::kDiskFailed:
      return disk_losses_.OnFailed(peer, message.disk_failed());
    case ToMetadata::kMemberBases:
      return horizon_orders_.OnBases(peer, message.member_bases());
    case ToMetadata::kLinesKept:
      return line_orders_.OnKept(peer, message.lines_kept());
    case ToMetadata::kLinesHere:
      return restoration_.OnLinesHere(peer, message.lines_here());
    case ToMetadata::kCopy:
      restoration_.fetcher().OnAnswer(peer, message.copy());
      return metadata_copies_.OnAnswer(peer, message.copy());
    case ToMetadata::kMarks:
      return changed_block_queries_.OnAnswer(message.marks());
    case ToMetadata::kSpace:
      return space_questions_.OnAnswer(peer.id, message.space());
    case ToMetadata::kRevocations:
      return restricted_peers_.OnKept(peer, message.revocations());
    case ToMetadata::kLeaving:
      live_.FactsOfNode(peer.id).stopped = true;
      return;
    default:
      return;  // of a newer version
  }
}

void Leader::OnClientMessage(const PeerState& peer, const ToMetadata& message) {
  switch (message.message_case()) {
    case ToMetadata::kSnapshotHeld: {
      const SnapshotHeld& held = message.snapshot_held();
      if (SessionMoves::IsMove(held.id())) return session_moves_.OnHeld(peer.id, held);
      if (volume_moves_.OnPaused(peer.id, held)) return;
      return snapshots_.OnHeld(peer.id, held);
    }
    case ToMetadata::kSnapshotReleased: {
      const SnapshotReleased& released = message.snapshot_released();
      if (SessionMoves::IsMove(released.id())) return session_moves_.OnReleased(peer.id, released);
      return snapshots_.OnReleased(peer.id, released);
    }
    case ToMetadata::kLeaving:
      return client_leases_.OnLeaving(peer);
    case ToMetadata::kController:
      return controllers_.OnMessage(peer, message.controller());
    case ToMetadata::kFill:
      return fills_.OnReport(peer.id, message.fill());
    default:
      return;  // of a newer version
  }
}

void Leader::OnHeartbeat(const PeerState& peer, const Heartbeat& message) {
  for (const DiskRoom& room : message.disks()) {
    if (!OwnsDisk(state_, peer, room.disk())) continue;
    const DiskRoom* before = live_.room(room.disk());
    if (before != nullptr && before->scrub_order() != room.scrub_order()) Changed();
    live_.SetRoom(room);
    if (room.metadata_copy_damaged()) metadata_copies_.OnDamaged(room.disk());
    automatic_recovery_.OnReport(room);
    DropStrayCopies(context_, peer, room);
    slow_orders_.Heard(peer.id, room);
  }
  pace_orders_.OnHeartbeat(peer, message);
  slow_orders_.OnHeartbeat(peer, message);
  (peer.kind == PeerKind::kNode ? live_.FactsOfNode(peer.id) : live_.FactsOfClient(peer.id))
      .security = message.security();
  if (peer.kind == PeerKind::kNode) {
    live_.SetOpening(peer.id, message);
    live_.SetHeardClients(peer.id, message);
    drive_orders_.OnHeartbeat(peer.id, message);
    live_.FactsOfNode(peer.id).heard_nodes =
        message.has_heard_nodes() ? std::optional(message.heard_nodes()) : std::nullopt;
  } else {
    live_.SetRequests(peer.id, {message.oldest_request(), reactor_.Now()});
    const auto& expiring = message.expiring_certificates();
    live_.FactsOfClient(peer.id).expiring_certificates.assign(expiring.begin(), expiring.end());
    map_news_.OnHeartbeat(peer.id, message);
    if (rollback_guard_.halted_by() == nullptr) sole_writers_.OnHeartbeat(peer, message);
  }
}

void Leader::OnJoined(const PeerState& peer) {
  live_.activities().Forget(peer.kind, peer.id);
  reader_orders_.OnJoined(peer);
  security_orders_.OnJoined(peer);
  host_orders_.OnJoined(peer);
  if (peer.kind == PeerKind::kNode) {
    WelcomeNode(peer);
  } else {
    WelcomeClient(peer);
  }
  Changed();
}

void Leader::DisconnectPeers() {
  while (!peers_.all().empty()) {
    control::Peer* link = peers_.all().begin()->second->link;
    OnLinkGone(link, /*refused=*/false);
    link->Close();
  }
}

// At the end of restore mode.
void Leader::SendWithheld() {
  std::set<uint32_t> disks;
  for (const auto& [id, record] : state_.disks()) disks.insert(record.disk().id());
  SendChainsOf(context_, disks);
  SendDrops(context_, disks);
  fences_.SendAll();
  security_orders_.SendAll();
  line_orders_.LookAtAll();
  map_news_.AskAgain();
}

// Everything that it may have missed: all of it is safe to repeat.
void Leader::WelcomeNode(const PeerState& peer) {
  std::set<uint32_t> disks;
  for (const auto& [id, record] : state_.disks()) {
    if (record.disk().node() == peer.id) disks.insert(static_cast<uint32_t>(id));
  }
  ejection_.OnNodeHere(peer.id);
  disk_losses_.OnNodeHere(disks);
  line_orders_.OnNodeHere(peer.id, disks);
  SendChainsOf(context_, disks);
  SendDrops(context_, disks);
  fences_.OnNodeHere(peer.id);
  horizon_orders_.OnNodeHere(peer, disks);
  drive_orders_.OnNodeHere(peer, disks);
  pace_orders_.OnNodeHere(peer.id);
  metadata_copy_sender_.OnNodeHere(peer);
  metadata_copies_.OnNodeHere(peer);
  restoration_.fetcher().OnNodeHere(peer);
}

// Holds and fills go on where they were (9.3); a new process has new sessions, and no fill.
void Leader::WelcomeClient(const PeerState& peer) {
  live_.SetRequests(peer.id, {peer.hello.client().oldest_request(), reactor_.Now()});
  read_maps_.OnJoined(peer);
  snapshots_.OnClientHere(peer.id);
  session_moves_.OnClientHere(peer.id);
  fills_.OnClientHere(peer.id);
  controllers_.OnClientHere(peer.id);
}

}  // namespace storpool::metadata
