// A driver of Linux that makes block devices which this process serves. What it is asked for takes
// its time, and never that of the reactor.
//
// Contract: devices, and requests that are under way on them, outlive this process; the kernel
// sends again what was not answered when the device is served anew. Reactor thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "lib/block/block_device.h"
#include "lib/frontends/kernel/device_state.h"

namespace storpool::kernel {

// A volume as it is to appear on this machine.
struct DeviceOrder {
  std::string global_id;
  std::string name;
  uint32_t position = 0;  // at this client: N of /dev/sp-N
  uint64_t size_bytes = 0;
  bool read_only = false;
  uint32_t first_generation = 0;  // of its attachment; Start tells it again
};

class Driver {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;

  class Events {
   public:
    virtual ~Events() = default;
    // The device is served no more, whoever ended that, and nothing of it is under way here. Its
    // requests wait in the kernel. Nothing is asked of the driver from within this call.
    virtual void OnUnserved(const std::string& global_id) = 0;
  };

  virtual ~Driver() = default;

  // Once, first. The devices that a former life of this client has left, by global id.
  virtual std::map<std::string, DeviceState> Start(Events* events) = 0;

  // Of a device that is there: "/dev/nbd3".
  virtual std::string PathOf(const std::string& global_id) const = 0;

  // One at a time for each volume; `done` comes in a later turn. kNotFound: the kernel does not
  // have this device any more. kCreate, kReconnect: `device` is served from now on, until
  // OnUnserved.
  virtual void Create(const DeviceOrder& order, block::BlockDevice& device, Done done) = 0;
  virtual void Reconnect(const DeviceOrder& order, block::BlockDevice& device, Done done) = 0;
  // kUnimplemented: the device keeps its size as long as it lives.
  virtual void Resize(const DeviceOrder& order, Done done) = 0;
  virtual void Rename(const DeviceOrder& order, Done done) = 0;
  // Removes it. Unless `force`: kFailedPrecondition while somebody has it open. With `force` those
  // get errors.
  virtual void End(const std::string& global_id, bool force, Done done) = 0;

  // Serves the device no more, at once: what is under way is finished and not answered.
  virtual void Cut(const std::string& global_id) = 0;
  // Takes no more requests, answers those under way, and leaves all devices to the next life.
  virtual void Stop(absl::AnyInvocable<void()> done) = 0;
};

}  // namespace storpool::kernel
