// A disk's device that is not waited for for ever (design 4.3), and whose pace is known (6.7).
//
// Invariants: what was given to the device below is its caller's again only when that has answered,
// however late: until then the drive may read or write its memory, and its place on the disk. After
// `on_given_up`, which comes once, nothing new reaches the device: it is answered with the reason.
// Reads and writes are looked at apart: a frozen file system still answers reads. Nothing is
// allocated in steady state.
//
// One that was given up for being slow is tested with small reads before it returns.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "lib/base/latencies.h"
#include "lib/env/device.h"
#include "lib/env/reactor.h"
#include "lib/node/pace.h"

namespace storpool::node {

class WatchedDevice final : public env::Device {
 public:
  using OnGivenUp = std::function<void(const absl::Status& why)>;

  // `device` outlives it.
  WatchedDevice(env::Device& device, env::Reactor& reactor, OnGivenUp on_given_up);
  ~WatchedDevice() override;

  const env::DeviceInfo& info() const override { return device_.info(); }
  env::Device::Counters counters() const override { return device_.counters(); }
  void Queue(env::DeviceIo* io) override;

  // It was given up, and has not answered everything since.
  bool hangs() const {
    return !given_up_.ok() && (requests_.size() > spare_.size() || !refused_.empty() || testing_);
  }

  // What one of its requests took since this was asked last; zero: it is not known.
  struct Paces {
    Duration read, write;
  };
  Paces TakePaces();
  // Flushes count as writes.
  const Traffic& traffic() const { return traffic_; }

  // It is slow: gives it up, though it answers. Its test is passed by reads that take no longer
  // than `enough`.
  void GiveUp(const absl::Status& why, Duration enough);
  // Begins the next read of the test, unless one is under way. One that was silent has no test.
  void Test();
  // How the last one went.
  bool passes() const { return test_ == nullptr || passed_; }

 private:
  struct Request;
  struct TestRead;
  // Requests of one kind.
  struct Side {
    size_t under_way = 0;
    int looks = 0;  // since the last answer
    Pace pace;
  };
  void Done(Request* request, const absl::Status& status);
  void Look();
  void Refuse();
  void OnTested(const absl::Status& status);

  env::Device& device_;
  env::Reactor& reactor_;
  const OnGivenUp on_given_up_;
  absl::Status given_up_;
  Traffic traffic_;
  Side reads_, writes_, discards_;  // writes_: flushes too; discards may take long
  std::vector<std::unique_ptr<Request>> requests_;
  std::vector<Request*> spare_;
  std::vector<env::DeviceIo*> refused_;  // that came after given_up_
  env::Timer look_, refuse_;
  std::unique_ptr<TestRead> test_;
  Duration enough_;
  Instant tested_at_;
  bool testing_ = false;
  bool passed_ = false;
};

}  // namespace storpool::node
