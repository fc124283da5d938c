#include "lib/metadata/leader/leader.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/chains/chain_orders.h"
#include "lib/metadata/leader/chains/drop_orders.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {

Leader::Leader(env::Reactor& reactor, Replica& replica, env::ReplicatedLog& log, env::LogSink& sink,
               Options options)
    : reactor_(reactor),
      replica_(replica),
      options_(options),
      state_(replica.state()),
      context_{reactor,
               sink,
               options_,
               state_,
               live_,
               peers_,
               [this](Command command, ProposalDone done) {
                 Submit(std::move(command), std::move(done));
               },
               [this] { Changed(); }},
      proposals_(context_, log),
      rollback_guard_(context_, log.last_index()),
      history_guard_(context_, log.last_index()),
      registration_(context_, rollback_guard_, history_guard_,
                    [this](const PeerState& peer) { OnJoined(peer); }),
      cut_watch_(context_, log),
      sole_writers_(context_, log),
      tick_(reactor, [this] { Tick(); }) {}

Leader::~Leader() {
  *alive_ = false;
  replica_.set_listener(nullptr);
  replica_.WriteApplied();
}

absl::Status Leader::Start() {
  const Instant now = reactor_.Now();
  SP_RETURN_IF_ERROR(expiry_.Start(now));
  live_.Start(reactor_.clock().WallSeconds());
  cut_watch_.Start(now);
  ejection_.Start(now);
  disk_losses_.NoteMaintenance(Command());
  membership_.Start();
  restoration_.Start(now);
  metadata_copies_.Start();
  replica_.set_listener(this);
  fences_.Start(now);
  tick_.StartIn(options_.tick);
  return absl::OkStatus();
}

void Leader::OnApplied(const Command& command, const Outcome& outcome, uint64_t generation_before) {
  if (command.take_copy().has_completes() && outcome.status.ok()) {
    is_replaced_ = true;
    reactor_.Post([alive = alive_, replace = options_.on_state_replaced] {
      if (*alive && replace) replace();
    });
  }
  if (is_replaced_) return proposals_.OnApplied(command, outcome);
  if (outcome.status.ok()) expiry_.OnApplied(command, outcome.result);
  if (outcome.status.ok()) controllers_.OnApplied(command);
  if (outcome.status.ok()) disk_losses_.NoteMaintenance(command);
  if (outcome.status.ok()) reader_orders_.OnApplied(command);
  if (outcome.status.ok()) security_orders_.OnApplied(command);
  if (outcome.status.ok()) host_orders_.OnApplied(command);
  if (outcome.status.ok()) restricted_peers_.OnApplied(command);
  read_maps_.OnApplied(command);
  rollback_guard_.OnApplied(command, outcome);
  if (command.has_begin_restore()) restoration_.Start(reactor_.Now());
  metadata_copy_sender_.OnApplied();
  metadata_copies_.OnApplied();
  proposals_.OnApplied(command, outcome);
  relocator_.OnApplied(command, generation_before);
  client_leases_.OnApplied(command, outcome.events);
  TellOf(outcome.events);
  Changed();
}

void Leader::TellOf(const Events& events) {
  membership_.OnApplied(events);
  openings_.OnApplied(events);
  horizon_orders_.OnApplied(events);
  line_orders_.OnApplied(events);
  snapshots_.OnApplied(events);
  if (!events.named.empty()) SendNames(context_, events.named);
  if (!events.opened.empty()) SendOpened(context_, events.opened);
  fences_.OnApplied(events);
  if (!events.disks_with_drops.empty()) SendDrops(context_, events.disks_with_drops);
  map_news_.OnApplied(events);
}

void Leader::Propose(Command command, Done done) {
  command.set_by_operator(state_.cluster().restoring() && !command.has_begin_restore() &&
                          state_.cluster_level() >= model::kWholeCopyLevel);
  Submit(std::move(command), std::move(done));
}

absl::Status Leader::Preview(Command command, const PreviewReaders& readers) {
  SP_RETURN_IF_ERROR(history_guard_.Check(command));
  if (rollback_guard_.MustDefer(command)) {
    return BusyForNow("metadata has just started, and is waiting for its nodes; try again");
  }
  expiry_.AddLifetime(command);
  SP_RETURN_IF_ERROR(rollback_guard_.Check(command));
  SP_RETURN_IF_ERROR(restoration_.Check(command));
  SP_RETURN_IF_ERROR(proposals_.Check(command));
  return replica_.Preview(proposals_.Uncommitted(), command, readers);
}

void Leader::Submit(Command command, Done done) {
  absl::Status allowed = history_guard_.Check(command);
  if (allowed.ok() && rollback_guard_.MustDefer(command)) {
    return rollback_guard_.Defer(std::move(command), std::move(done));
  }
  expiry_.AddLifetime(command);
  allowed.Update(rollback_guard_.Check(command));
  allowed.Update(restoration_.Check(command));
  absl::StatusOr<std::string> bytes = allowed.ok() ? proposals_.Prepare(command) : allowed;
  if (!bytes.ok()) {
    reactor_.Post([alive = alive_, done = std::move(done), why = bytes.status()]() mutable {
      if (*alive) done(why);
    });
    return;
  }
  snapshots_.MakeWay(command.reassign());
  proposals_.Append(command.proposal(), *std::move(bytes), std::move(done));
}

void Leader::Changed() {
  if (std::exchange(settle_posted_, true)) return;
  reactor_.Post([this, alive = alive_] {
    if (*alive) Settle();
  });
}

void Leader::Settle() {
  settle_posted_ = false;
  if (is_replaced_) return;
  if (history_guard_.Settle()) DisconnectPeers();
  if (rollback_guard_.TakeDisconnect()) DisconnectPeers();
  if (restoration_.TakeEnd()) SendWithheld();
  map_news_.Push();
  if (!state_.cluster().restoring()) line_orders_.Send();  // else what nodes have may be newer
  Decide();
  space_questions_.Finish();
  changed_block_queries_.Finish();
  horizon_orders_.Send();
  restoration_.Continue();
  waits_.Check();
  replica_.WriteApplied();
  metadata_copies_.Send();
}

void Leader::Decide() {
  if (!state_.initialized() || rollback_guard_.halted_by() != nullptr) return;
  if (host_orders_.nodes_are_stopping() || history_guard_.given_up_for()) return;
  if (!state_.cluster().restoring()) openings_.Decide();
  membership_.Decide();
  if (state_.cluster().restoring()) return;
  snapshots_.Decide();
  session_moves_.Decide();
  sole_writers_.Decide();
  volume_moves_.Decide();
  fills_.Decide();
  controllers_.Decide();
}

void Leader::Tick() {
  if (is_replaced_) return;
  const Instant now = reactor_.Now();
  tick_.StartAt(now + options_.tick);
  if (now >= alive_at_) SendAlive(now);
  if (host_orders_.nodes_are_stopping() || history_guard_.given_up_for()) return Settle();
  registration_.Tick(now);
  client_leases_.Tick(now);
  rollback_guard_.Tick(now);
  if (rollback_guard_.halted_by() == nullptr) {
    cut_watch_.Tick(now);
    ejection_.Tick(now);
  }
  membership_.Tick(now);
  automatic_recovery_.Tick(now);
  policy_steps_.Tick(now);
  if (rollback_guard_.halted_by() == nullptr) {
    volume_moves_.Tick(now);
    merge_planner_.Tick(now);
  }
  security_orders_.Tick(now);
  reader_orders_.Tick();
  restricted_peers_.Tick();
  read_maps_.Tick();
  slow_orders_.Tick(now);
  restoration_.Tick(now);
  expiry_.Tick(now);
  trash_purger_.Tick(now);
  controllers_.Tick(now);
  pace_orders_.Tick(now);
  starvation_.Look();
  Settle();
  metadata_copy_sender_.Tick(now);
}

void Leader::SendAlive(Instant now) {
  alive_at_ = now + options_.alive;
  FromMetadata message;
  message.mutable_alive()->set_in_doubt(cut_watch_.may_be_deposed());
  for (const auto& [arrival, peer] : peers_.all()) {
    message.mutable_alive()->set_term(peer->term);
    if (peer->registered && host_orders_.NeedsSignsOfLife(*peer)) peer->link->Send(message);
  }
}

absl::StatusOr<uint64_t> Leader::OrderScrub(const Disk& disk, const ScrubOrder& wanted) {
  const DiskRoom* room = live_.room(disk.id());
  if (disk.state() != Disk::UP || room == nullptr ||
      peers_.Find(PeerKind::kNode, disk.node()) == nullptr) {
    return BusyForNow(absl::StrCat("disk ", disk.id(), " is not up; see disk list"));
  }
  if (!room->has_scrub()) {
    return remedy::Advise(
        absl::UnimplementedError(
            absl::StrCat("node ", disk.node(), " runs a release that does not scrub")),
        remedy::AtNode(disk.node(), remedy::Do::RESTART, "restart it with the installed release"),
        ": ");
  }
  FromMetadata message;
  ScrubOrder& order = *message.mutable_scrub() = wanted;
  order.set_id(std::max(room->scrub_order() + 1, ++scrub_orders_));
  order.set_disk(disk.id());
  peers_.Send(PeerKind::kNode, disk.node(), message);
  return scrub_orders_ = order.id();
}

absl::Status Leader::EndConnections(uint64_t volume, uint32_t client) {
  PeerState* peer = peers_.Find(PeerKind::kClient, client);
  if (peer == nullptr) {
    return BusyForNow(absl::StrCat("client ", client, " does not answer; see service list"));
  }
  if (!peer->hello.client().ends_connections()) {
    return remedy::Advise(
        Busy(absl::StrCat("client ", client, " runs a release that cannot end connections")),
        remedy::AtClient(client, remedy::Do::RESTART,
                         "restart it with the installed release, or reconnect its guests"),
        ": ");
  }
  FromMetadata message;
  message.mutable_end_connections()->set_volume(volume);
  peer->link->Send(message);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
