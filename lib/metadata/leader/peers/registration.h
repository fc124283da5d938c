// How nodes and clients join (control.proto: Joining): who may, and what they are told of it.
//
// Invariants: a peer counts as registered only after the log has that it joined. One process at a
// time speaks for an id.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/peers/id_guard.h"
#include "lib/metadata/leader/restore/history_guard.h"
#include "lib/metadata/leader/restore/rollback_guard.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Registration {
 public:
  // `joined` is called with every peer that has been told that it is registered.
  Registration(const Context& context, RollbackGuard& rollback_guard, HistoryGuard& history_guard,
               std::function<void(const PeerState& peer)> joined)
      : context_(context),
        state_(context.state),
        rollback_guard_(rollback_guard),
        history_guard_(history_guard),
        joined_(std::move(joined)) {}

  void OnRegister(const std::shared_ptr<PeerState>& peer, const Register& message);
  void OnVisit(const PeerState& peer, const MetadataVisit& visit);
  void Tick(Instant now) { id_guard_.Tick(now); }
  const IdGuard& id_guard() const { return id_guard_; }

 private:
  absl::Status CheckMember(const PeerState& peer, const Register& message) const;
  absl::Status CheckRegister(const PeerState& peer, const Register& message) const;
  void Refuse(PeerState& peer, const absl::Status& why);
  void Refuse(PeerState& peer, const Refused& refused);
  void JoinWithLease(const std::shared_ptr<PeerState>& peer);
  void Welcome(PeerState& peer);

  const Context& context_;
  const State& state_;
  RollbackGuard& rollback_guard_;
  HistoryGuard& history_guard_;
  const std::function<void(const PeerState& peer)> joined_;
  IdGuard id_guard_{context_};
  struct Waiting {
    uint64_t process = 0;
    Instant since;
  };
  std::map<std::pair<PeerKind, uint32_t>, Waiting> refused_;  // as busy, newest process of each id
};

}  // namespace storpool::metadata
