// The clients that serve iSCSI: they are told the settings, watched, and relieved of addresses and
// targets when they fail (design 9.9).
//
// Always holds: a target moves by force, so its next session begins behind the fence of the former
// one; nobody is taken for gone while the leader has not been listening.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/iscsi/iscsi_placing.h"

namespace storpool::metadata {

class Controllers {
 public:
  // Three heartbeats. TCP repeats after 3 s and then after 6: the first has to find the successor.
  static constexpr Duration kSilence = Duration::Millis(2200);
  static constexpr Duration kSteadyAfter = Duration::Seconds(30);
  // A disk that reached kDiskFillingPercent is low on space until it falls below this, so that
  // initiators are not warned again with every fluctuation.
  static constexpr uint32_t kSpaceRecoveredPercent = 80;

  explicit Controllers(const Context& context) : context_(context), state_(context.state) {}

  void OnApplied(const Command& command);
  void OnClientHere(uint32_t client);
  void OnMessage(const PeerState& peer, const FromController& message);
  void Tick(Instant now);
  // Every turn.
  void Decide();

  // As controllers get them.
  IscsiSettings Settings() const;
  bool IsHeard(uint32_t client) const;
  // Empty while it is not heard.
  const IscsiReport& ReportOf(uint32_t client) const;
  // Each that is heard has the newest settings, and has tried its addresses.
  bool AllFollow() const;

 private:
  bool IsGone(uint32_t client) const;
  Fitnesses Examine();
  // By who has it, or tries to.
  const IscsiReport::Address& SaidOf(const IscsiAddress& address) const;
  std::set<std::string> ClosedPortals() const;
  void ReviewSpace();
  void Tell();
  void ProposeAddresses(const Fitnesses& fitnesses);
  void ProposeMove(const TargetMove& move);
  void Keep(const PeerState& peer, const KeepReservations& asked);

  const Context& context_;
  const State& state_;
  std::map<uint32_t, IscsiReport> reports_;
  std::map<uint32_t, Instant> failed_at_;
  std::set<uint32_t> low_disks_;
  std::set<uint64_t> low_volumes_;  // of targets, with a copy on one of those disks
  std::set<uint32_t> told_;         // those that may have settings
  uint64_t told_version_ = 0;
  bool has_news_ = false;  // for them
  bool is_due_ = false;
  size_t proposed_ = 0;  // not applied yet
  Instant hearing_since_ = context_.Now();
  Instant ticked_at_ = context_.Now();
};

}  // namespace storpool::metadata
