// Detects that metadata is older than what its nodes and clients have seen, as after a virtual
// machine was reverted to a snapshot, and enters restore mode (design 6.15).
//
// Invariants: a peer that is ahead is not registered outside restore mode. From the detection until
// restore mode begins the leader is halted: it has no peers and changes nothing. Below level 4 the
// log cannot record restore mode, so the halt lasts. No id is allocated and no line is changed
// before one node has shown, with its disks, that the state is current.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class RollbackGuard {
 public:
  // `start_index`: the end of the log when this leader took over.
  RollbackGuard(const Context& context, uint64_t start_index)
      : context_(context), state_(context.state), start_index_(start_index) {}

  // Before Admit. A restricted host that is ahead proves nothing, so only that host is refused.
  std::optional<Refused> RefusalOf(const PeerState& peer);
  // False: the peer gets no answer, and registers again after TakeDisconnect.
  bool Admit(const PeerState& peer);
  void OnSubscribe(const PeerState& peer, const Subscribe& message);
  void OnApplied(const Command& command, const Outcome& outcome);
  void Tick(Instant now);
  // True once whenever all peers have to be disconnected.
  bool TakeDisconnect();

  // An error for what must not enter the log while the leader is halted.
  absl::Status Check(const Command& command) const;
  // Such a command is given to Defer, which proposes it later or fails it.
  bool MustDefer(const Command& command) const;
  void Defer(Command command, ProposalDone done);

  // Why the leader is halted; nullptr if it is not.
  const Rollback* halted_by() const { return halt_ ? &halt_->rollback() : nullptr; }

 private:
  struct Deferred {
    Command command;
    ProposalDone done;
    Instant until;
  };

  uint64_t StartVersion() const { return state_.cluster().version_base() + start_index_; }
  // Empty if the peer is not ahead.
  std::string EvidenceOf(const PeerState& peer) const;
  void Halt(const PeerState& peer, const std::string& evidence);
  void BeginRestoreIfPossible();

  const Context& context_;
  const State& state_;
  const uint64_t start_index_;
  // Admitted by this leader, so they may have seen versions above StartVersion.
  std::set<std::pair<PeerKind, uint32_t>> admitted_peers_;
  std::set<uint32_t> admitted_disks_;
  std::set<uint32_t> suspected_by_;  // restricted hosts that have caused an alarm
  std::optional<BeginRestore> halt_;
  std::deque<Deferred> deferred_;
  bool is_verified_ = false;  // by a node with disks
  bool is_proposing_ = false;
  bool disconnects_ = false;
};

}  // namespace storpool::metadata
