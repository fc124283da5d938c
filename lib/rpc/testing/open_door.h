// For services that a test serves in the clear, without a gate: everybody is let in.
#pragma once

#include "lib/env/posix/file_log.h"
#include "lib/rpc/control_service.h"
#include "lib/rpc/doorman.h"

namespace storpool::rpc {

inline const Doorman& SomeDoorman() {
  static const Doorman doorman(Doorman::Cluster{});
  return doorman;
}

inline ControlService::Door OpenDoor() {
  static const auto log = env::FileLog::ToStderr(env::LogLevel::kWarning);
  return {SomeDoorman(), [] { return false; }, *log};
}

}  // namespace storpool::rpc
