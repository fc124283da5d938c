// Keeps the id of a node or client with the process on record when another one asks for it, as
// after a machine was cloned (design 6.18).
//
// Invariants: a restart in the same host slot is admitted at once. Any other process waits until
// this leader has listened for the owner in vain for the ejection time. A duplicate, which has run
// beside the owner, is not admitted even then, for as long as it keeps asking. A replacement
// takes its id back from the machine that it has replaced.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class IdGuard {
 public:
  // A duplicate that has not asked for this long is forgotten.
  static constexpr Duration kForgetAfter = Duration::Seconds(60);

  using Id = std::pair<PeerKind, uint32_t>;
  using Claimant = std::pair<Id, uint64_t>;  // with its host slot
  static Claimant ClaimantOf(const PeerState& peer) {
    return {{peer.kind, peer.id}, peer.hello.host_slot()};
  }

  explicit IdGuard(const Context& context) : context_(context) {}

  // Why `peer` cannot have the id that it asks for. Otherwise the id is reserved for it until
  // OnJoinEnded.
  std::optional<Refused> Claim(const PeerState& peer);
  void OnJoinEnded(const Claimant& claimant, bool has_joined);
  bool IsJoining(Id id) const;
  void Tick(Instant now);
  // Includes those that earlier leaders have logged.
  std::vector<Duplicate> Duplicates() const;

 private:
  struct Owner {
    uint64_t process = 0;  // 0: the id is unused
    uint64_t host_slot = 0;
    bool has_same_address = false;  // and name, as the process that asks
    bool is_ejected = false;
    PeerFacts facts;
  };
  struct Attempts {
    uint64_t process = 0;  // the latest
    Instant first;         // of that process
    Instant last;
    std::optional<Duplicate> duplicate;
  };

  void NoteStall(Instant now);
  Owner OwnerOf(const PeerState& peer) const;
  bool IsDuplicate(const Claimant& claimant) const;
  Refused Refuse(const PeerState& peer, std::string reason, bool may_be_final);

  const Context& context_;
  const Instant started_ = context_.Now();
  Instant listening_since_ = started_;
  Instant ran_at_ = started_;
  std::multiset<Claimant> joining_;    // proposed, not yet applied
  std::map<Id, uint64_t> host_slots_;  // The log has none below feature level 4.
  std::map<Claimant, Attempts> refused_;
  bool is_logging_ = false;
};

}  // namespace storpool::metadata
