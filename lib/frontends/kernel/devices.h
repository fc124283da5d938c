// The block devices of this machine for the volumes of one client: made, served, grown, renamed and
// ended so that they follow the volumes. Decides only; a Driver does it.
//
// Invariants: a device is served only while its volume has a session, so that the fence comes first
// (design 5.9); until then its requests wait in the kernel. One that somebody has open ends only
// when the attachment that it was made for is over. Each device takes one step at a time; what
// fails is tried again, and holds up no other. Reactor thread only.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/frontends/kernel/driver.h"

namespace storpool::kernel {

class Devices final : private Driver::Events {
 public:
  // All outlive this.
  Devices(env::Reactor& reactor, env::LogSink& log, Driver& driver);
  Devices(const Devices&) = delete;
  Devices& operator=(const Devices&) = delete;

  // The volume has a session: `device` serves it until Withdraw.
  void Offer(const std::string& global_id, const std::string& name, uint32_t position,
             block::BlockDevice& device, uint32_t first_generation = 0);
  void Rename(const std::string& global_id, const std::string& name);
  // The session is over. What it has not answered is sent again to the next one.
  void Withdraw(const std::string& global_id);
  // The device of an offered volume is there as it should be, or cannot be for now, which the log
  // says.
  bool Settled(const std::string& global_id) const;

  // A detach asks for an offered volume, until there is an answer. OK: its device is gone, and none
  // is made before the next Offer. An error says why not, such as that somebody has it open; it
  // stays.
  std::optional<absl::Status> Release(const std::string& global_id);

  // The volumes that are attached to this client: devices of others end, whoever has them open.
  // Called whenever volumes may have grown, too.
  void Follow(const std::set<std::string>& attached);
  // Leaves the device that a former life has left of this volume to another reactor. Only before
  // the volume is offered and before the first Follow.
  void Disown(const std::string& global_id) { entries_.erase(global_id); }
  // There is a device of this volume; a former life of this client may have left it.
  bool Has(const std::string& global_id) const;

  // Those that are there and not ending.
  struct Present {
    std::string global_id;
    std::string path;
    DeviceState state;
    bool usable = false;  // served, and as it should be
  };
  std::vector<Present> List() const;

  // Answers what is under way and leaves all devices to the next life of this client.
  void Stop(absl::AnyInvocable<void()> done);

 private:
  struct Entry {
    std::string name;
    uint32_t position = 0;
    uint32_t first_generation = 0;
    block::BlockDevice* device = nullptr;  // while there is a session
    std::optional<DeviceState> there;
    bool stepping = false;
    bool served = false;  // from the step that serves it until OnUnserved
    bool settled = false;
    bool keeps_size = false;  // the driver cannot resize it
    bool unattached = false;  // it ends, whoever has it open
    bool dead = false;        // likewise, and nothing takes that back
    bool releasing = false;   // it ends if nobody has it open
    bool released = false;
    std::optional<absl::Status> refusal;  // why it was not; not told yet
    Instant not_before;                   // of the next step
    Duration pause;                       // after the last failure
    std::string failure;
  };

  void OnUnserved(const std::string& global_id) override;

  void Advance(const std::string& global_id);
  void AdvanceAll();
  void Take(Step step, const std::string& global_id, Entry& entry, const DeviceState& wanted);
  void OnStep(Step step, const std::string& global_id, const DeviceState& wanted,
              const absl::Status& status);
  void End(const std::string& global_id, Entry& entry, bool force);
  void OnEnd(const std::string& global_id, const absl::Status& status);
  void Failed(const std::string& global_id, Entry& entry, const absl::Status& status);
  void Wait(Entry& entry, Duration pause);

  env::Reactor& reactor_;
  env::LogSink& log_;
  Driver& driver_;
  std::map<std::string, Entry> entries_;  // by global id
  bool stopped_ = false;
  env::Timer again_;
};

}  // namespace storpool::kernel
