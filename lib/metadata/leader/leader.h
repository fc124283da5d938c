// The metadata service that leads: it listens to nodes and clients, decides by clock, appends
// commands to the log, and tells what its replica has applied (design 6, 8). Its parts do that,
// each with a state of its own (context.h); this wires them and gives them their turns in a fixed
// order.
//
// Invariants: nothing is told to anyone before it is in the log; every decision is level-triggered
// (wanted against actual, again after each change and each tick), so a lost message only delays;
// the state is the replica's, which only the log changes. Reactor thread only; callbacks never run
// from within the call that asked for them.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/control/link.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "lib/env/starvation.h"
#include "lib/metadata/leader/chains/automatic_recovery.h"
#include "lib/metadata/leader/chains/cut_watch.h"
#include "lib/metadata/leader/chains/ejection.h"
#include "lib/metadata/leader/chains/fences.h"
#include "lib/metadata/leader/chains/horizon_orders.h"
#include "lib/metadata/leader/chains/membership.h"
#include "lib/metadata/leader/chains/openings.h"
#include "lib/metadata/leader/chains/relocator.h"
#include "lib/metadata/leader/core/caller.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/core/options.h"
#include "lib/metadata/leader/core/proposals.h"
#include "lib/metadata/leader/core/waits.h"
#include "lib/metadata/leader/disks/disk_losses.h"
#include "lib/metadata/leader/disks/drive_orders.h"
#include "lib/metadata/leader/disks/pace_orders.h"
#include "lib/metadata/leader/disks/policy_steps.h"
#include "lib/metadata/leader/disks/slow_orders.h"
#include "lib/metadata/leader/iscsi/controllers.h"
#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/leader/live/peers.h"
#include "lib/metadata/leader/peers/client_leases.h"
#include "lib/metadata/leader/peers/host_orders.h"
#include "lib/metadata/leader/peers/map_news.h"
#include "lib/metadata/leader/peers/read_maps.h"
#include "lib/metadata/leader/peers/reader_orders.h"
#include "lib/metadata/leader/peers/registration.h"
#include "lib/metadata/leader/peers/report_orders.h"
#include "lib/metadata/leader/peers/restricted_peers.h"
#include "lib/metadata/leader/peers/security_orders.h"
#include "lib/metadata/leader/restore/history_guard.h"
#include "lib/metadata/leader/restore/metadata_copies.h"
#include "lib/metadata/leader/restore/metadata_copy_sender.h"
#include "lib/metadata/leader/restore/restoration.h"
#include "lib/metadata/leader/restore/rollback_guard.h"
#include "lib/metadata/leader/volumes/changed_block_queries.h"
#include "lib/metadata/leader/volumes/expiry.h"
#include "lib/metadata/leader/volumes/fills.h"
#include "lib/metadata/leader/volumes/line_orders.h"
#include "lib/metadata/leader/volumes/merge_planner.h"
#include "lib/metadata/leader/volumes/session_moves.h"
#include "lib/metadata/leader/volumes/snapshots.h"
#include "lib/metadata/leader/volumes/sole_writers.h"
#include "lib/metadata/leader/volumes/space_questions.h"
#include "lib/metadata/leader/volumes/trash_purger.h"
#include "lib/metadata/leader/volumes/volume_moves.h"
#include "lib/metadata/state/replica.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {

class Leader : public control::PeerHandler, private Replica::Listener {
 public:
  static constexpr Duration kExpiryPause = Expiry::kPause;

  using Done = ProposalDone;
  using Condition = Waits::Condition;

  // All outlive the leader. `log` is the one that the replica follows.
  Leader(env::Reactor& reactor, Replica& replica, env::ReplicatedLog& log, env::LogSink& sink,
         Options options = {});
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;
  ~Leader() override;

  // Begins to decide, from the state that the replica has now. Once.
  absl::Status Start();
  // Appends a command; `done` comes when it was applied here, with its result or its error.
  // kFailedPrecondition before the cluster is initialised (except for init itself), and for a
  // command that waits for a higher level of the cluster.
  void Propose(Command command, Done done);
  // What Propose would answer if it were called next. Nothing changes (state/preview.h).
  absl::Status Preview(Command command, const PreviewReaders& readers);
  // Calls `done` with OK as soon as the condition holds (asked after every change), or with
  // kDeadlineExceeded, or with kCancelled once `caller` is seen to have gone. A timeout of 0 waits
  // for ever.
  void WaitUntil(Condition condition, Duration timeout, Waits::Done done, Caller caller = {}) {
    waits_.Add(std::move(condition), timeout, std::move(done), std::move(caller));
  }

  using Space = SpaceQuestions::Space;
  void AskSpace(const std::set<uint64_t>& lineages, SpaceQuestions::Done done, Caller caller = {}) {
    space_questions_.Ask(lineages, std::move(done), std::move(caller));
  }

  // Lets whoever uses the volume over NBD at this client connect anew. An error says why it cannot.
  absl::Status EndConnections(uint64_t volume, uint32_t client);

  // Passes it on to the disk's node. Returns what DiskRoom::scrub_order says once it is followed.
  absl::StatusOr<uint64_t> OrderScrub(const Disk& disk, const ScrubOrder& wanted);

  ChangedBlockQueries& changed_block_queries() { return changed_block_queries_; }
  MergeGauge& merge_gauge() { return merge_gauge_; }
  DriveOrders& drive_orders() { return drive_orders_; }
  HostOrders& host_orders() { return host_orders_; }
  ReportOrders& report_orders() { return report_orders_; }
  HistoryGuard& history_guard() { return history_guard_; }
  const HistoryGuard& history_guard() const { return history_guard_; }
  MetadataCopies& metadata_copies() { return metadata_copies_; }
  const MetadataCopies& metadata_copies() const { return metadata_copies_; }
  RestoredSecurity& restored_security() { return restoration_.security(); }
  const RestoredSecurity& restored_security() const { return restoration_.security(); }

  // `from` is whom it is about, "node 3". It is logged, too.
  void AddAlarm(const std::string& from, const std::string& text) { context_.AddAlarm(from, text); }
  // They have been read. What still holds is seen elsewhere.
  void ClearAlarms() { live_.ClearAlarms(); }
  bool AcknowledgeAlarm(uint64_t number) { return live_.Acknowledge(number); }

  uint64_t term() const { return options_.term; }
  const State& state() const { return state_; }
  const LiveView& live() const { return live_; }
  const IdGuard& id_guard() const { return registration_.id_guard(); }
  const LineProgress& lines() const { return line_orders_.progress(); }
  const FenceProgress& fences() const { return fences_.progress(); }
  const Controllers& controllers() const { return controllers_; }
  const DiskLosses& disk_losses() const { return disk_losses_; }
  const NamingMemory& naming() const { return membership_.naming(); }
  const SlowDisks& slow_disks() const { return slow_orders_.slow_disks(); }
  const RollbackGuard& rollback_guard() const { return rollback_guard_; }
  const Proposals& proposals() const { return proposals_; }
  const RestrictedPeers& restricted_hosts() const { return restricted_peers_; }
  const Fills& fills() const { return fills_; }
  const MergePlanner& merge_planner() const { return merge_planner_; }
  const TrashPurger& trash_purger() const { return trash_purger_; }
  const env::Starvation& starvation() const { return starvation_; }

  void OnPeer(control::Peer* peer) override;
  void OnPeerMessage(control::Peer* peer, const ToMetadata& message) override;
  void OnPeerGone(control::Peer* peer, bool refused) override;

 private:
  void OnApplied(const Command& command, const Outcome& outcome,
                 uint64_t generation_before) override;
  void Submit(Command command, Done done);
  void TellOf(const Events& events);
  void Changed();  // something may have to be decided, told or finished: once a turn
  void Settle();
  void Decide();
  void Tick();
  void SendAlive(Instant now);

  // peer_messages.cc
  void OnLinkGone(control::Peer* link, bool refused);
  void OnLinkMessage(control::Peer* link, const ToMetadata& message);
  void OnNodeMessage(const PeerState& peer, const ToMetadata& message);
  void OnClientMessage(const PeerState& peer, const ToMetadata& message);
  void OnHeartbeat(const PeerState& peer, const Heartbeat& message);
  void OnJoined(const PeerState& peer);
  void DisconnectPeers();
  void SendWithheld();
  void WelcomeNode(const PeerState& peer);
  void WelcomeClient(const PeerState& peer);

  env::Reactor& reactor_;
  Replica& replica_;
  const Options options_;
  const State& state_;
  LiveView live_;
  Peers peers_;
  const Context context_;  // of all parts

  Proposals proposals_;
  Waits waits_{context_};
  RollbackGuard rollback_guard_;
  HistoryGuard history_guard_;
  Registration registration_;
  ClientLeases client_leases_{context_};
  Restoration restoration_{context_};
  MapNews map_news_{context_};
  HostOrders host_orders_{context_};
  SecurityOrders security_orders_{context_};
  ReaderOrders reader_orders_{context_};
  ReadMaps read_maps_{context_};
  ReportOrders report_orders_{context_};
  RestrictedPeers restricted_peers_{context_,
                                    [this](control::Peer* link) { OnLinkGone(link, false); }};
  // Chains.
  CutWatch cut_watch_;
  Ejection ejection_{context_, cut_watch_};
  DiskLosses disk_losses_{context_};
  SlowOrders slow_orders_{context_};
  DriveOrders drive_orders_{context_};
  Relocator relocator_{context_};
  Fences fences_{context_};
  Membership membership_{context_, {ejection_, disk_losses_, relocator_, fences_, id_guard()}};
  Openings openings_{context_};
  AutomaticRecovery automatic_recovery_{context_, disk_losses_};
  PolicySteps policy_steps_{context_};
  HorizonOrders horizon_orders_{context_};
  PaceOrders pace_orders_{context_};
  MetadataCopySender metadata_copy_sender_{context_};
  MetadataCopies metadata_copies_{context_};
  // Volumes.
  LineOrders line_orders_{context_};
  Snapshots snapshots_{context_, line_orders_.progress()};
  SessionMoves session_moves_{context_};
  SoleWriters sole_writers_;
  VolumeMoves volume_moves_{context_};
  Fills fills_{context_};
  SpaceQuestions space_questions_{context_};
  ChangedBlockQueries changed_block_queries_{context_};
  MergeGauge merge_gauge_{context_, changed_block_queries_};
  MergePlanner merge_planner_{context_, merge_gauge_};
  Expiry expiry_{context_};
  TrashPurger trash_purger_{context_, expiry_, line_orders_.progress(), space_questions_};
  Controllers controllers_{context_};

  env::Starvation starvation_{reactor_.clock(), context_.sink};
  uint64_t scrub_orders_ = 0;  // the id of the last
  bool is_replaced_ = false;   // see Options::on_state_replaced
  bool settle_posted_ = false;
  Instant alive_at_;  // when peers get the next sign of life
  env::Timer tick_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // for callbacks of the reactor
};

}  // namespace storpool::metadata
