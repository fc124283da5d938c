// Access settings for services that a test serves without TLS or authentication.
#pragma once

#include "lib/env/posix/file_log.h"
#include "lib/rpc/authenticator.h"
#include "lib/rpc/control_service.h"

namespace storpool::rpc {

inline const Authenticator& TestAuthenticator() {
  static const Authenticator authenticator(Authenticator::Cluster{});
  return authenticator;
}

inline ControlService::Access OpenAccess() {
  static const auto log = env::FileLog::ToStderr(env::LogLevel::kWarning);
  return {TestAuthenticator(), [] { return false; }, *log};
}

}  // namespace storpool::rpc
