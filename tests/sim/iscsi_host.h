// A host of the virtual world with a load on an iSCSI target: it logs in at the floating address,
// and again whenever it loses its session.
//
// Always holds: to the load each login is a new session, so a write that was given up and lands
// after the next login is found by it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "lib/frontends/iscsi/testing/initiator_device.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class IscsiHost {
 public:
  IscsiHost(Cluster& cluster, iscsi::InitiatorDevice::Options options);
  IscsiHost(const IscsiHost&) = delete;
  IscsiHost& operator=(const IscsiHost&) = delete;
  ~IscsiHost() { GiveUp(); }

  // Every few milliseconds.
  void Look();
  // Ends its session without a word, whatever is under way.
  void GiveUp();

  Workload& load() { return load_; }
  // The controller that it is logged in to; empty: none.
  std::string controller() const { return load_.attached() ? peer_ : ""; }
  // The longest time in which no request has ended, since the last call.
  Duration TakePause();
  // PERSISTENT RESERVE OUT. Its status; none if the session was lost.
  std::optional<uint8_t> ChangeReservations(uint8_t action, uint64_t key, uint64_t other_key);

 private:
  bool IsLost() const;

  Cluster& cluster_;
  const iscsi::InitiatorDevice::Options options_;
  const std::unique_ptr<env::ManualReactor> reactor_;
  PortalLan::Machine network_;
  BufferPool pool_;
  EventOrder events_ = 0;
  Workload load_;
  std::unique_ptr<iscsi::InitiatorDevice> session_;
  std::string peer_;  // the host that had the portal's address at the login
  Instant tried_at_, moved_at_;
  uint64_t ended_ = 0;
  Duration pause_;
};

}  // namespace storpool::sim
