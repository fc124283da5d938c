// Volumes as devices of the kernel's nbd driver: one connection for each, over a pair of sockets
// whose near end is a session of lib/frontends/nbd.
//
// Invariant: what may block runs on a thread of the device's own, never on the reactor, which must
// go on serving: the kernel may wait for requests that it sent.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/env/log_sink.h"
#include "lib/env/posix/blocking_thread.h"
#include "lib/env/posix/posix_network.h"
#include "lib/frontends/kernel/driver.h"
#include "lib/frontends/kernel/linux/nbd_kernel.h"
#include "lib/frontends/nbd/server.h"

namespace storpool::kernel {

class NbdDriver final : public Driver, private nbd::ExportDirectory {
 public:
  // Reactor and log outlive the driver.
  NbdDriver(env::PosixReactor& reactor, env::LogSink& log, std::unique_ptr<NbdKernel> kernel);
  // After Stop has called back. Waits for the step that is under way.
  ~NbdDriver() override;

  std::map<std::string, DeviceState> Start(Events* events) override;
  std::string PathOf(const std::string& global_id) const override;
  void Create(const DeviceOrder& order, block::BlockDevice& device, Done done) override;
  void Reconnect(const DeviceOrder& order, block::BlockDevice& device, Done done) override;
  void Resize(const DeviceOrder& order, Done done) override;
  void Rename(const DeviceOrder& order, Done done) override;
  void End(const std::string& global_id, bool force, Done done) override;
  void Cut(const std::string& global_id) override;
  void Stop(absl::AnyInvocable<void()> done) override;

 private:
  struct Device {
    uint32_t number = 0;
    block::BlockDevice* served = nullptr;
    std::unique_ptr<env::BlockingThread> thread;
  };

  // Connections of the kernel ask for no export by name.
  absl::StatusOr<block::BlockDevice*> Find(std::string_view name) override;
  std::vector<std::string> List() override { return {}; }

  // Serves `device` from now on, and gives the end of the connection that is the kernel's; -1:
  // there are no sockets left.
  int Serve(const std::string& global_id, block::BlockDevice& device);
  void OnSessionOver(const std::string& global_id);
  // Runs `step` with the number of the device on its thread.
  void Run(const std::string& global_id, absl::AnyInvocable<absl::Status(uint32_t number)> step,
           Done done);
  // Likewise, with the kernel's end of a new connection on which `device` is served.
  void RunServing(const std::string& global_id, block::BlockDevice& device,
                  absl::AnyInvocable<absl::Status(uint32_t number, int socket)> step, Done done);

  env::PosixReactor& reactor_;
  const std::unique_ptr<NbdKernel> kernel_;
  env::PosixNetwork network_;
  nbd::Server server_;
  Events* events_ = nullptr;
  std::map<std::string, Device> devices_;  // by global id
};

}  // namespace storpool::kernel
