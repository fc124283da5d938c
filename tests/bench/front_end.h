// What a front end costs: the same requests to two volumes of one cluster by turns, by the client
// in this process and over a connection to it, as a guest has one.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/posix/posix_network.h"
#include "lib/server/process/reactor_thread.h"
#include "tests/bench/measure.h"

namespace storpool::bench {

inline constexpr char kGuestVolume[] = "guest";

struct FrontEnd {
  const char* name;
  ClusterOptions cluster;  // what turns it on
  std::function<absl::StatusOr<Measurement::OnDevice>(BenchCluster& cluster)> connect;
};

// All that a `main` does; returns its exit code.
int CompareWithClient(const std::vector<std::string>& arguments, const FrontEnd& front_end);

// A device on a thread of its own, as QEMU has it, once its server has answered. `make` is given
// that thread's reactor and network. It lives as long as what is returned.
template <class Device, class Make>
absl::StatusOr<Measurement::OnDevice> StartGuest(const Make& make) {
  struct Guest {
    ~Guest() {
      thread.Run([this] { device.reset(), network.reset(); });
    }
    embed::ReactorThread thread;
    std::optional<env::PosixNetwork> network;
    std::unique_ptr<Device> device;
  };
  const auto guest = std::make_shared<Guest>();
  env::PosixReactor& reactor = guest->thread.reactor();
  guest->thread.Run([&] { guest->device = make(reactor, guest->network.emplace(reactor)); });
  absl::Status status;
  for (bool ready = false; !ready && status.ok();) {
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    guest->thread.Run([&] {
      ready = guest->device->ready();
      status = guest->device->status();
    });
  }
  if (!status.ok()) return status;
  return [guest](const auto& fn) { guest->thread.Run([&] { fn(*guest->device); }); };
}

}  // namespace storpool::bench
