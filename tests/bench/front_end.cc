#include "tests/bench/front_end.h"

#include <chrono>
#include <memory>
#include <thread>
#include <utility>

#include "lib/base/check.h"
#include "lib/env/posix/posix_network.h"
#include "lib/frontends/iscsi/testing/initiator_device.h"
#include "lib/frontends/vhost/linux/testing/driver_device.h"
#include "lib/server/process/reactor_thread.h"
#include "tests/bench/nbd_device.h"

namespace storpool::bench {
namespace {

// A device on a thread of its own, as QEMU has it.
class Guest {
 public:
  ~Guest() {
    thread_.Run([this] { device_.reset(); });
  }

  absl::Status Connect(const BenchCluster& cluster, Route route, const std::string& volume) {
    env::PosixReactor& reactor = thread_.reactor();
    if (route == Route::kNbd) {
      return Negotiate<NbdDevice>(network_, reactor.pool(), cluster.nbd_address(), volume);
    }
    const absl::StatusOr<std::string> id = cluster.GlobalIdOf(volume);
    if (!id.ok()) return id.status();
    if (route == Route::kIscsi) {
      const iscsi::InitiatorDevice::Options options{.initiator = "bench",
                                                    .target = "iqn.2026-12.local.storpool:" + *id,
                                                    .address = cluster.iscsi_address()};
      return Negotiate<iscsi::InitiatorDevice>(reactor, network_, reactor.pool(), options);
    }
    absl::Status status;
    thread_.Run([&] {
      auto device = vhost::DriverDevice::Connect(reactor, cluster.vhost_folder() + "/" + *id, {});
      status = device.status();
      if (status.ok()) device_ = *std::move(device);
    });
    return status;
  }
  void Run(const std::function<void(block::BlockDevice&)>& fn) {
    thread_.Run([&] { fn(*device_); });
  }

 private:
  template <class Device, class... Arguments>
  absl::Status Negotiate(Arguments&... arguments) {
    thread_.Run([&] { device_ = std::make_unique<Device>(arguments...); });
    const auto& device = static_cast<const Device&>(*device_);
    absl::Status status;
    for (bool is_ready = false; !is_ready && status.ok();) {
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
      thread_.Run([&] {
        is_ready = device.ready();
        status = device.status();
      });
    }
    return status;
  }

  server::ReactorThread thread_{"guest"};
  env::PosixNetwork network_{thread_.reactor()};
  std::unique_ptr<block::BlockDevice> device_;
};

}  // namespace

absl::StatusOr<Measurement::OnDevice> ConnectAsGuest(BenchCluster& cluster, Route route,
                                                     const std::string& volume) {
  SP_RETURN_IF_ERROR(cluster.StartClientDaemon());
  SP_RETURN_IF_ERROR(cluster.AddVolume(volume, BenchCluster::kDaemonClient));
  const auto guest = std::make_shared<Guest>();
  SP_RETURN_IF_ERROR(guest->Connect(cluster, route, volume));
  return Measurement::OnDevice([guest](const auto& fn) { guest->Run(fn); });
}

}  // namespace storpool::bench
