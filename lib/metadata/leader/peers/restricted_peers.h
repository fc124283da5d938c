// Puts a RestrictedLink in front of every connection with a host token, ends those of revoked
// hosts, and keeps the minimum serials of the state and the disks equal.
//
// Invariant: a revoked host has no connection, and in the end no attachment and no client record.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/peers/restricted_link.h"

namespace storpool::metadata {

class RestrictedPeers {
 public:
  // `gone` is told of a peer that is closed here, before it is.
  RestrictedPeers(const Context& context, std::function<void(control::Peer* link)> gone)
      : context_(context), state_(context.state), gone_(std::move(gone)) {}

  // Both return the link that stands for the carrier: itself, unless it has a host token.
  control::Peer* Add(control::Peer* carrier);
  control::Peer* LinkOf(control::Peer* carrier) const;
  void Remove(control::Peer* carrier);
  // Of a carrier with a host token. None: the message goes no further.
  std::optional<ToMetadata> Screen(control::Peer* carrier, const ToMetadata& message);

  void OnKept(const PeerState& node, const RevocationsKept& message);
  // Whether the disk refuses what the revocation with this minimum serial has ended.
  bool HasKept(uint32_t disk, uint64_t min_serial) const;

  void OnApplied(const Command& command);
  void Tick();

 private:
  void Dismiss(control::Peer& link, const Refused& refused);
  void DismissRevoked();
  void CleanUpAfter(const Host& revoked);
  // At most one alarm a minute for a host and kind, so that it cannot push out those of others.
  bool MayAlarm(uint32_t client, bool is_its_own);

  const Context& context_;
  const State& state_;
  const std::function<void(control::Peer* link)> gone_;
  std::map<control::Peer*, std::unique_ptr<RestrictedLink>> links_;  // by carrier; for lookup only
  std::vector<std::unique_ptr<RestrictedLink>> closed_;              // until the next tick
  std::map<uint32_t, uint64_t> highest_kept_;                        // by disk
  std::map<std::pair<uint32_t, bool>, Instant> alarms_allowed_from_;
  std::set<uint32_t> proposing_;  // for these clients
};

}  // namespace storpool::metadata
