// Listens for iSCSI initiators and keeps their sessions.
//
// Always holds: a session begins only when the device has nothing of the ended sessions that its
// initiator had there; only an authenticated login ends one; logins that never end push out each
// other, those of the same machine first. Reactor thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/frontends/iscsi/connection.h"

namespace storpool::iscsi {

class Server final : private Connection::Host, private env::PhaseHook {
 public:
  static constexpr size_t kConnectionsMax = 4096;
  static constexpr size_t kLoginsMax = 1024;  // at a time

  explicit Server(const Surroundings& around) : around_(around) {}
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  // Nothing may be under way: after Stop has called back (or as a simulated crash).
  ~Server() override { around_.reactor.Unschedule(this); }

  // Returns the address with the port that was taken. Errors as of env::Network::Listen.
  absl::StatusOr<std::string> Listen(env::Network& network, const Portal& portal);
  // Also dismisses who has come in there.
  void StopListening(const std::string& address);

  // The directory has changed. Sessions that it no longer admits are closed, without responses to
  // their commands in flight. Logins that wait for a disk may get it.
  void Review();
  void DismissFrom(const scsi::Unit& unit);
  // Dismisses all. `done` comes later, when the devices have nothing of them.
  void Stop(absl::AnyInvocable<void()> done);

  // Those that are logged in to a target. Valid in this call of the reactor.
  std::vector<const Connection*> Serving() const;

 private:
  void OnProved(Connection& connection) override;
  void OnLeft() override { around_.reactor.Schedule(env::Phase::kReport, this); }
  void OnSetQuiet() override { OnLeft(); }
  std::vector<Connection*> SiblingsOf(const Connection& connection) override;
  scsi::Reach ReachOf(const SessionName& by, const scsi::UnitName& name) override;
  void OnPhase(env::Phase phase) override;

  void MakeRoomFor(const Connection& connection);
  absl::StatusOr<Target> TargetOf(const Connection& connection) const;
  void BeginIfAlone(Connection& connection);
  uint16_t NextHandle();

  const Surroundings around_;
  std::map<std::string, std::unique_ptr<env::Listener>> listeners_;  // by address
  std::vector<std::unique_ptr<Connection>> connections_;  // in the order of their arrival
  absl::AnyInvocable<void()> stopped_;
  uint16_t last_handle_ = 0;
};

}  // namespace storpool::iscsi
