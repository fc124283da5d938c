// A device on a drive or file of this machine, however it is driven.
//
// Always holds: what may wait for a drive was done before there is a maker, on any thread; making
// the device, on its reactor's thread, waits for nothing.
#pragma once

#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/env/device.h"
#include "lib/env/posix/drive_facts.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::env {

class RealDevice : public Device {
 public:
  virtual DriveFacts facts() const = 0;
  // For people: "libaio".
  virtual std::string way() const = 0;
  // Since it was opened; info() stays as it was.
  virtual uint64_t GrownBytes() const = 0;
};

// A disk that is open, until this is destroyed or, once, called.
using DeviceMaker =
    absl::AnyInvocable<absl::StatusOr<std::unique_ptr<RealDevice>>(PosixReactor& reactor)>;

}  // namespace storpool::env
