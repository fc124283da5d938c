// An IP address that several machines share, and that one of them has at a time: whoever is told to
// takes it, and its neighbours learn of it. Who that is others decide, which need not be exact: a
// machine that stands still, and does not learn that another one has the address, loses it within
// kAddressLifetime. Nothing here knows what listens at the address.
//
// Always holds: all calls into the kernel but that of the destructor run off the reactor. Reactor
// thread only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/address/address_steps.h"
#include "lib/env/address/interface_address.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/blocking_thread.h"
#include "lib/env/reactor.h"

namespace storpool::env {

class FloatingAddress {
 public:
  struct Options {
    InterfaceAddress address;
    // Runs `then` when it is known that the address still belongs here, maybe from within the call;
    // never if it does not. So a process that stood still does not take it back for a moment.
    std::function<void(absl::AnyInvocable<void()> then)> when_current;
    // Told of each new failure, after it was logged. It is tried again.
    std::function<void(const absl::Status& why)> on_failure;
  };

  // Both outlive this.
  FloatingAddress(Reactor& reactor, LogSink& sink, Options options);
  FloatingAddress(const FloatingAddress&) = delete;
  FloatingAddress& operator=(const FloatingAddress&) = delete;
  // Takes the address away if it is here: blocks for that.
  ~FloatingAddress();

  // From now on the address belongs here, or elsewhere.
  void Take();
  void GiveUp();
  // Another machine may have answered for it lately.
  void Announce() { steps_.Announce(); }

 private:
  void Arm();
  void OnTime();
  void Begin();
  void End(AddressSteps::Step step, const absl::StatusOr<int>& interface);
  void Say(AddressSteps::Step step, const absl::Status& status);

  Reactor& reactor_;
  LogSink& sink_;
  const Options options_;
  AddressSteps steps_;
  int interface_ = 0;  // that has the address
  bool is_here_ = false;
  std::map<AddressSteps::Step, std::string> failures_;  // the last of each, until it is well again
  Timer timer_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<BlockingThread> thread_;
};

}  // namespace storpool::env
