// Listens for iSCSI initiators and keeps their sessions.
//
// Always holds: a session begins only when the device has nothing of the ended sessions that its
// initiator had there; only who has proved himself ends one; logins that never end push out each
// other, those of the same machine first. Reactor thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/frontends/iscsi/session.h"

namespace storpool::iscsi {

class Server final : private Session::Host, private env::PhaseHook {
 public:
  static constexpr size_t kSessionsMax = 4096;
  static constexpr size_t kLoginsMax = 1024;  // at a time

  explicit Server(Surroundings around) : around_(std::move(around)) {}
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  // Nothing may be under way: after Stop has called back (or as a simulated crash).
  ~Server() override { around_.reactor.Unschedule(this); }

  // One more portal group, which is one more path to each target; before anybody comes. `address`
  // as in env::Network::Listen, whose errors these are.
  absl::Status Listen(env::Network& network, std::string_view address);
  // With the ports that were taken.
  std::vector<std::string> addresses() const;

  // Ends the sessions of a device that the directory gives no more; what is under way is not
  // answered. `done` comes later, when none uses it.
  void CloseDevice(const block::BlockDevice& device, absl::AnyInvocable<void()> done);
  // The same for all; nobody is let in any more.
  void Stop(absl::AnyInvocable<void()> done);

  // Who is logged in to it.
  std::vector<std::string> InitiatorsOf(const block::BlockDevice& device) const;

 private:
  struct Closing {
    const block::BlockDevice* device;  // nullptr: all
    absl::AnyInvocable<void()> done;
  };

  void OnProved(Session& session) override;
  void OnOver(Session&) override { around_.reactor.Schedule(env::Phase::kReport, this); }
  void OnPhase(env::Phase phase) override;

  Portal PortalOf(uint16_t group) const;
  void MakeRoomFor(const Session& session);
  void BeginIfAlone(Session& session);
  uint16_t NextHandle();
  void Close(Closing closing);

  const Surroundings around_;
  std::vector<std::unique_ptr<env::Listener>> listeners_;  // by portal group, from 1
  std::vector<std::unique_ptr<Session>> sessions_;         // in the order of their arrival
  std::vector<Closing> closings_;
  uint16_t last_handle_ = 0;
};

}  // namespace storpool::iscsi
