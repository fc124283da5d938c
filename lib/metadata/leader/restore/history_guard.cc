#include "lib/metadata/leader/restore/history_guard.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

using control::Kinship;
using control::KinshipOf;

constexpr Duration kKeptOutFor = Duration::Seconds(15);  // It asks again sooner.

std::string GivenUpText(const MetadataSide& successor) {
  return absl::StrCat("this metadata was given up for a restored one ", PlaceOf(successor),
                      ", and has stopped");
}

// Whether the node has served under configs that this history does not have.
bool HasGoneOn(const State& state, const Register& hello) {
  for (const DiskHere& disk : hello.node().disks()) {
    for (const ChainHere& here : disk.chains()) {
      const ChainRecord* chain = state.FindChain(here.chain());
      if (chain != nullptr && IsSkippedEpoch(*chain, here.epoch())) return true;
    }
  }
  return false;
}

}  // namespace

std::string PlaceOf(const MetadataSide& side) {
  return side.address().empty() ? "at an unknown address" : "at " + side.address();
}

bool HistoryGuard::has_level() const { return state_.cluster_level() >= model::kHistoriesLevel; }

MetadataSide HistoryGuard::OwnSide() const {
  MetadataSide side;
  *side.mutable_history() = own();
  side.set_version(state_.version());
  return side;
}

Sides HistoryGuard::others() const {
  Sides sides = state_.cluster().other_sides();
  for (const MetadataSide& side : heard_) NoteSide(own(), side, sides);
  return sides;
}

std::optional<MetadataSide> HistoryGuard::given_up_for() const {
  const Sides sides = others();
  const MetadataSide* successor = FindSide(own(), sides, Kinship::kSuccessor);
  return successor == nullptr ? std::nullopt : std::optional(*successor);
}

bool HistoryGuard::Admit(const PeerState& peer) {
  if (is_replaying()) return true;  // The rollback guard admits nobody yet.
  const MetadataHistory& history = peer.hello.history();
  if (state_.cluster().history_due()) {  // The log gets these before the peer's registration.
    if (has_level()) BeginIfDue();
    if (has_level() && peer.kind == PeerKind::kNode) ProposeReplace(history);
    return true;
  }
  const Kinship kinship = KinshipOf(own(), history);
  if (!peer.is_restricted()) {
    for (const MetadataSide& side : peer.hello.met()) OnMet(side);
    // In restore mode a rival is usually a lost history, which a node is about to report.
    if (kinship == Kinship::kSuccessor ||
        (kinship == Kinship::kRival && !state_.cluster().restoring())) {
      MetadataSide side;
      *side.mutable_history() = history;
      side.set_version(peer.hello.seen_version());
      OnMet(side);
    }
  }
  std::string reason;
  if (const std::optional<MetadataSide> successor = given_up_for()) {
    reason = GivenUpText(*successor);
  } else if (kinship == Kinship::kSuccessor) {
    reason = "it has followed a later restore of metadata";
  } else if (kinship == Kinship::kRival && !JudgeRival(peer)) {
    reason = "it has followed another restore of metadata";
  } else if (kinship == Kinship::kFormer) {
    reason = WhyKeptOut(peer);
    if (!reason.empty()) KeepOut(peer, {});
  }
  if (reason.empty()) return AdmitDisks(peer);
  SendAway(peer, reason);
  return false;
}

// In restore mode the nodes correct the state. Afterwards their disks have to agree with it.
bool HistoryGuard::AdmitDisks(const PeerState& peer) {
  if (peer.kind != PeerKind::kNode) return true;
  kept_out_.erase(peer.id);
  const auto is_own = [this](uint64_t id) { return id == own().id(); };
  if (state_.cluster().restoring() || std::ranges::all_of(peer.hello.disk_histories(), is_own) ||
      !CheckHostNotRemoved(state_, peer.hello.host()).ok()) {
    return true;
  }
  FromMetadata message;
  Refused& refused = *message.mutable_refused();
  if (!peer.hello.has_layers()) {
    refused.set_wants_layers(true);
  } else if (auto freed = VolumesFreedAt(state_, peer.hello.layers()); !freed.empty()) {
    KeepOut(peer, std::move(freed));
    refused.set_reason(
        "under metadata that was given up, its disks have freed volumes or snapshots that exist "
        "here; see 'storpoolctl explain'");
  } else {
    return true;
  }
  peer.link->Send(message);
  return false;
}

void HistoryGuard::KeepOut(const PeerState& peer, std::set<uint64_t> freed) {
  KeptOut& one = kept_out_[peer.id] = {peer.hello.node(), std::move(freed), context_.Now()};
  for (DiskHere& disk : *one.node.mutable_disks()) disk.clear_chains();
}

std::map<uint32_t, HistoryGuard::KeptOut> HistoryGuard::kept_out() const {
  std::map<uint32_t, KeptOut> recent = kept_out_;
  std::erase_if(recent,
                [this](const auto& one) { return context_.Now() - one.second.at > kKeptOutFor; });
  return recent;
}

// A backup does not know the restores that came after it. The nodes do.
bool HistoryGuard::JudgeRival(const PeerState& peer) {
  const MetadataHistory& history = peer.hello.history();
  const auto is_it = [&](const MetadataSide& side) { return side.history().id() == history.id(); };
  const bool is_lost = state_.cluster().restoring() && peer.kind == PeerKind::kNode &&
                       std::ranges::none_of(others(), is_it);
  if (is_lost) ProposeReplace(history);
  return is_lost;
}

std::string HistoryGuard::WhyKeptOut(const PeerState& peer) const {
  const ClusterRecord& cluster = state_.cluster();
  const Sides sides = others();
  if (cluster.restoring()) {
    const auto is_given_up = [&peer](const MetadataSide& side) {
      return side.settled() && side.history().id() == peer.hello.history().id();
    };
    const bool waits = peer.kind == PeerKind::kNode && std::ranges::any_of(sides, is_given_up) &&
                       std::ranges::count(cluster.restore_waits_for(), peer.id) == 0;
    return waits ? "it was on the side that is given up, and joins after restore mode" : "";
  }
  // Joining, or the order to stop, would take away the operator's choice.
  const MetadataSide* former = FindSide(own(), sides, Kinship::kFormer);
  if (former == nullptr || peer.kind != PeerKind::kNode) return "";
  const bool has_more = HasGoneOn(state_, peer.hello) ||
                        peer.hello.seen_version() > state_.version() ||
                        !CheckHostNotRemoved(state_, peer.hello.host()).ok();
  if (!has_more) return "";
  return absl::StrCat("its disks may have writes of the former metadata ", PlaceOf(*former),
                      ", and stay as they are until one side is kept");
}

void HistoryGuard::SendAway(const PeerState& peer, const std::string& reason) {
  const std::optional<MetadataSide> successor = given_up_for();
  const Kinship kinship = KinshipOf(own(), peer.hello.history());
  FromMetadata message;
  Refused& refused = *message.mutable_refused();
  refused.set_reason(reason + "; see 'storpoolctl explain'");
  *refused.mutable_side() = OwnSide();
  refused.mutable_side()->set_stopped(successor &&
                                      (kinship == Kinship::kSame || kinship == Kinship::kFormer));
  peer.link->Send(message);
  message.mutable_not_leader()->set_leader_address(successor ? successor->address() : "");
  peer.link->Send(message);
}

// A restore that no node joins, such as a trial, must not get a client to stop the real cluster.
void HistoryGuard::Complete(const PeerState& peer, Registered& registered) const {
  const ClusterRecord& cluster = state_.cluster();
  if (cluster.history_due() ||
      (own().id() != 0 && cluster.restoring() && peer.kind != PeerKind::kNode)) {
    registered.set_history_pending(true);
  } else if (own().id() != 0) {
    *registered.mutable_side() = OwnSide();
  }
}

void HistoryGuard::OnVisit(const PeerState& peer, const MetadataSide& side) {
  if (is_replaying() || state_.cluster().history_due()) return;
  OnMet(side);
  FromMetadata message;
  *message.mutable_side() = OwnSide();
  peer.link->Send(message);
}

void HistoryGuard::OnMet(const MetadataSide& side) {
  if (state_.cluster().history_due()) return;
  MetadataSide met = side;
  met.set_met_seconds(context_.reactor.clock().WallSeconds());
  if (Sides sides = others(); !NoteSide(own(), met, sides)) return;
  NoteSide(own(), met, heard_);
  context_.changed();
}

bool HistoryGuard::Settle() {
  if (is_replaying()) return false;
  if (has_level()) BeginIfDue();
  if (has_level()) RecordHeard();
  const std::optional<MetadataSide> successor = given_up_for();
  if (!successor) TellPeers();
  if (std::exchange(was_stopped_, successor.has_value()) || !successor) return false;
  const std::string reason = GivenUpText(*successor);
  context_.sink.Log(env::LogLevel::kError, "metadata", reason + "; see 'storpoolctl explain'");
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (peer->kind != PeerKind::kUnknown) SendAway(*peer, reason);
  }
  return true;
}

uint64_t HistoryGuard::DrawId() const {
  if (context_.options.random) return context_.options.random() | 1;
  const Digest digest =
      SecretKey(absl::StrCat(own().id(), " ", state_.version(), " ",
                             context_.reactor.clock().WallSeconds(), " ", context_.Now().nanos()));
  uint64_t id = 0;
  std::memcpy(&id, digest.data(), sizeof id);
  return id | 1;
}

void HistoryGuard::BeginIfDue() {
  if (!state_.cluster().history_due() || std::exchange(is_beginning_, true)) return;
  Command command;
  command.mutable_update_history()->set_begin(DrawId());
  context_.propose(std::move(command), [this](const auto&) { is_beginning_ = false; });
  // They were admitted before the feature level was raised.
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (peer->registered && peer->kind == PeerKind::kNode) ProposeReplace(peer->hello.history());
  }
}

void HistoryGuard::ProposeReplace(const MetadataHistory& history) {
  if (history.id() == 0) return;
  Command command;
  control::TakeLater(*command.mutable_update_history()->mutable_replace(), history);
  context_.propose(std::move(command), [](const auto&) {});
}

void HistoryGuard::RecordHeard() {
  while (!heard_.empty() && !is_recording_) {
    if (Sides stored = state_.cluster().other_sides(); !NoteSide(own(), heard_[0], stored)) {
      heard_.erase(heard_.begin());
      continue;
    }
    Command command;
    *command.mutable_update_history()->mutable_met() = heard_[0];
    is_recording_ = true;
    context_.propose(std::move(command), [this](const auto&) { is_recording_ = false; });
  }
}

void HistoryGuard::TellPeers() {
  if (own().id() == 0 || state_.cluster().history_due()) return;
  const bool tells_clients = !state_.cluster().restoring();
  const bool is_news = std::exchange(told_, own().SerializeAsString()) != told_;
  if (std::exchange(told_clients_, tells_clients) == tells_clients && !is_news) return;
  FromMetadata message;
  *message.mutable_side() = OwnSide();
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (peer->registered && (tells_clients || peer->kind == PeerKind::kNode)) {
      peer->link->Send(message);
    }
  }
}

absl::Status HistoryGuard::Check(const Command& command) const {
  const bool leads_out = command.has_update_history() || command.has_raise_cluster_level() ||
                         (is_keeping_ && command.has_begin_restore());
  return leads_out ? absl::OkStatus() : CheckNotGivenUp();
}

absl::Status HistoryGuard::CheckNotGivenUp() const {
  const std::optional<MetadataSide> successor = given_up_for();
  if (!successor) return absl::OkStatus();
  return remedy::Advise(Busy(GivenUpText(*successor)), "see '{command}'", {"storpoolctl explain"});
}

void HistoryGuard::Keep(ProposalDone done) {
  Command keep;
  keep.mutable_update_history()->set_keep(0);
  const Sides sides = others();
  if (has_level() && MustOvertake(own(), state_.version(), sides)) {
    for (const MetadataSide& side : heard_) {
      Command met;
      *met.mutable_update_history()->mutable_met() = side;
      context_.propose(std::move(met), [](const auto&) {});
    }
    Command restore;
    BeginRestore& begin = *restore.mutable_begin_restore();
    begin.set_own_version(state_.version());
    if (given_up_for()) begin.set_seen_version(state_.version() + kIdJump);  // at least
    for (const MetadataSide& side : sides) {
      begin.set_seen_version(std::max(begin.seen_version(), side.version()));
    }
    is_keeping_ = true;
    context_.propose(std::move(restore), [](const auto&) {});
    is_keeping_ = false;
    keep.mutable_update_history()->set_keep(DrawId());
  }
  context_.propose(std::move(keep), std::move(done));
}

}  // namespace storpool::metadata
