// Keeps this metadata apart from the others that the cluster has had (design 6.20): begins a
// history after a restore, judges the history of each peer, and stops this leader if it was given
// up.
//
// Invariants: only the word of a full member stops it, and that takes effect at once, before the
// log has it. A stopped leader admits nobody and changes nothing, until the operator keeps this
// side.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/restore/histories.h"

namespace storpool::metadata {

class HistoryGuard {
 public:
  // `start_index`: the end of the log when this leader took over.
  HistoryGuard(const Context& context, uint64_t start_index)
      : context_(context), state_(context.state), start_index_(start_index) {}

  // For a peer that has proved its membership. False: it was sent away.
  bool Admit(const PeerState& peer);
  void Complete(const PeerState& peer, Registered& registered) const;
  // Likewise proved.
  void OnVisit(const PeerState& peer, const MetadataSide& side);
  void OnMet(const MetadataSide& side);
  // After every change. True if all peers were sent away, and have to be disconnected.
  bool Settle();

  // An error for what must not enter the log of a stopped leader.
  absl::Status Check(const Command& command) const;
  absl::Status CheckNotGivenUp() const;
  // Gives up all others that were met.
  void Keep(ProposalDone done);

  // A node that has asked to join within the last seconds, and was refused for what it has done
  // under another history.
  struct KeptOut {
    NodeHere node;
    std::set<uint64_t> freed;  // as VolumesFreedAt; empty: it waits for the choice of a side
    Instant at;
  };
  std::map<uint32_t, KeptOut> kept_out() const;

  // Also those that the log does not have yet.
  Sides others() const;
  std::optional<MetadataSide> given_up_for() const;

 private:
  const MetadataHistory& own() const { return state_.cluster().history(); }
  bool has_level() const;
  bool is_replaying() const { return state_.applied() < start_index_; }
  MetadataSide OwnSide() const;
  uint64_t DrawId() const;
  void BeginIfDue();
  void ProposeReplace(const MetadataHistory& history);
  void RecordHeard();
  void TellPeers();
  // Why the follower of a former history has to wait; empty if it may join.
  std::string WhyKeptOut(const PeerState& peer) const;
  bool AdmitDisks(const PeerState& peer);
  void KeepOut(const PeerState& peer, std::set<uint64_t> freed);
  bool JudgeRival(const PeerState& peer);
  void SendAway(const PeerState& peer, const std::string& reason);

  const Context& context_;
  const State& state_;
  const uint64_t start_index_;
  std::map<uint32_t, KeptOut> kept_out_;  // by node
  Sides heard_;                           // not yet in the state
  std::string told_;                      // the history that registered peers know
  bool told_clients_ = false;             // else only nodes do
  bool is_beginning_ = false;
  bool is_recording_ = false;
  bool is_keeping_ = false;
  bool was_stopped_ = false;
};

// "at 10.0.0.2:7480", or what stands for an unknown address.
std::string PlaceOf(const MetadataSide& side);

}  // namespace storpool::metadata
