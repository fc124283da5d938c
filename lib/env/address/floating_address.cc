#include "lib/env/address/floating_address.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/address/announcement.h"
#include "lib/env/address/interface_addresses.h"

namespace storpool::env {
namespace {

constexpr char kComponent[] = "address";

using Step = AddressSteps::Step;

// The number of the interface that has the address.
absl::StatusOr<int> Run(Step step, const InterfaceAddress& address, int interface) {
  if (step == Step::kHold) return HoldAddress(address);
  const absl::Status status =
      step == Step::kAnnounce ? AnnounceAddress(address, interface) : ReleaseAddress(address);
  if (!status.ok()) return status;
  return interface;
}

}  // namespace

FloatingAddress::FloatingAddress(Reactor& reactor, LogSink& sink, Options options)
    : reactor_(reactor),
      sink_(sink),
      options_(std::move(options)),
      timer_(reactor, [this] { OnTime(); }),
      thread_(std::make_unique<BlockingThread>(reactor)) {}

FloatingAddress::~FloatingAddress() {
  *alive_ = false;
  thread_.reset();
  const absl::Status ignored = ReleaseAddress(options_.address);  // else it ends by itself
}

void FloatingAddress::Take() {
  steps_.Take();
  Arm();
}

void FloatingAddress::GiveUp() {
  steps_.GiveUp();
  Arm();
}

void FloatingAddress::Arm() {
  if (steps_.due() != Instant::Max()) timer_.StartAt(steps_.due());
}

void FloatingAddress::OnTime() {
  if (!steps_.taken()) return Begin();
  options_.when_current([this, alive = alive_] {
    if (*alive) Begin();
  });
}

void FloatingAddress::Begin() {
  const Step step = steps_.Next(reactor_.Now());
  if (step == Step::kNone) return;
  const auto result = std::make_shared<absl::StatusOr<int>>(0);
  thread_->Run([step, result, address = options_.address,
                interface = interface_] { *result = Run(step, address, interface); },
               [this, step, result] { End(step, *result); });
}

void FloatingAddress::End(Step step, const absl::StatusOr<int>& interface) {
  if (interface.ok()) interface_ = *interface;
  steps_.Done(interface.ok(), reactor_.Now());
  Say(step, interface.status());
  Arm();
}

void FloatingAddress::Say(Step step, const absl::Status& status) {
  if (!status.ok()) {
    const std::string text(status.message());
    if (std::exchange(failures_[step], text) == text) return;
    sink_.Log(LogLevel::kError, kComponent, text);
    return options_.on_failure(status);
  }
  failures_.erase(step);
  const bool is_here = step != Step::kRelease;
  if (std::exchange(is_here_, is_here) == is_here) return;
  sink_.Log(LogLevel::kInfo, kComponent,
            absl::StrCat(options_.address.ToString(),
                         is_here ? " is on this machine now" : " was removed from this machine"));
}

}  // namespace storpool::env
