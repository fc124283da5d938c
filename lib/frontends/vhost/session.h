// One hypervisor's connection to a disk: the vhost-user protocol, and the queues that it sets up.
// Reactor thread only.
//
// Invariants: every message is answered within kDrainTime whatever the volume does, because QEMU's
// monitor blocks meanwhile. Anything malformed closes this session and affects no other.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/env/reactor.h"
#include "lib/frontends/vhost/message.h"
#include "lib/frontends/vhost/queue.h"

namespace storpool::vhost {

class Session final : private Queue::Owner, private env::PhaseHook {
 public:
  // How long stopping waits for requests in flight, for all queues together.
  static constexpr Duration kDrainTime = Duration::Seconds(1);

  // How long an enabled queue may wait for the next message that it needs to start.
  static constexpr Duration kSetupTime = Duration::Seconds(1);

  class Host {
   public:
    virtual ~Host() = default;
    // False: the peer is gone, or does not read its replies.
    virtual bool Send(std::span<const uint8_t> bytes) = 0;
    virtual const std::string& peer() const = 0;  // for the log
    virtual void Warn(std::string_view text) = 0;
    // Once. Destroy the session later, not from within the call.
    virtual void OnClosed(const absl::Status& reason) = 0;
  };

  // All outlive the session.
  Session(env::Reactor& reactor, Disk& disk, Host& host);
  ~Session() override;

  // Fill some of receive_buffer(), then report it. Not once closed.
  std::span<uint8_t> receive_buffer() { return message_.missing(); }
  void OnReceived(size_t size_bytes, PassedFiles files);
  // Notifies the hypervisor unless it knows the disk's current size.
  void AnnounceSize();
  // Afterwards the session touches neither the guest nor the device.
  void Close(const absl::Status& reason) override;
  bool closed() const { return closed_; }

 private:
  // A queue runs while it is enabled and fully described, in whatever order the messages come. If
  // its description changes, it starts again.
  struct QueueSetup {
    uint32_t size = 0;
    RingAddresses addresses;
    uint16_t base = 0;
    bool enabled = false;
    std::unique_ptr<PassedFile> kick;
    std::unique_ptr<PassedFile> call;
    std::unique_ptr<Queue> queue;  // while it runs
  };
  // A message whose reply waits for the requests of a queue.
  struct Stop {
    MessageType type;
    uint32_t queue;
  };

  absl::Status Handle(Message& message);
  absl::Status Configure(Message& message);
  absl::Status SetFeatures(uint64_t features);
  absl::Status ConfigureQueue(Message& message);
  absl::Status Reply(MessageType type, std::span<const uint8_t> payload);
  absl::Status ReplyWithConfig(ConfigWindow window);
  absl::Status StartQueues();
  void OnSetupDeadline();
  absl::Status StartQueue(QueueSetup& setup);
  void StopQueue(QueueSetup& setup);
  absl::Status BeginStop(const Message& message);
  absl::Status FinishStop();

  void Wake() override { reactor_.Schedule(env::Phase::kForward, this); }
  void OnPhase(env::Phase) override;
  bool StartRequests();
  bool WaitsForAnotherGuest();

  env::Reactor& reactor_;
  Disk& disk_;
  Host& host_;
  Message message_;
  bool closed_ = false;
  bool has_owner_ = false;
  uint64_t features_ = 0;
  std::unique_ptr<PassedFile> backend_channel_;
  std::optional<uint64_t> known_sectors_;  // what the hypervisor last read on this connection
  GuestMemory memory_;
  std::map<uint32_t, QueueSetup> queues_;
  std::vector<QueueSetup*> running_;
  std::set<ClientId> former_writers_;  // of requests that came with the guest from another host
  const Session* awaited_ = nullptr;   // as last logged; only compared
  std::optional<Stop> stopping_;
  Duration drain_time_left_ = kDrainTime;
  env::Timer drain_deadline_;
  env::Timer setup_deadline_;
  env::Timer retry_;
};

}  // namespace storpool::vhost
