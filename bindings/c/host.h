// The library's conduct in its host process: signals, forks and logging.
#pragma once

#include <signal.h>

#include <memory>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "lib/env/log_sink.h"

namespace storpool::capi {

// Threads that are started during its lifetime inherit a mask that leaves all signals to the host.
// A SIGPIPE or SIGXFSZ that the library causes on the calling thread meanwhile is discarded.
class SignalsBlocked {
 public:
  SignalsBlocked();
  SignalsBlocked(const SignalsBlocked&) = delete;
  SignalsBlocked& operator=(const SignalsBlocked&) = delete;
  ~SignalsBlocked();

 private:
  sigset_t before_;
};

// Held for as long as something uses gRPC. A child that is forked meanwhile inherits gRPC's locks
// without its threads, and cannot use the library.
class GrpcUse {
 public:
  GrpcUse();
  GrpcUse(const GrpcUse&) = delete;
  GrpcUse& operator=(const GrpcUse&) = delete;
  ~GrpcUse();
};

// Whether this process is such a child, and the error that it gets.
bool IsForked();
absl::Status ForkedError();

// Sends lines to the logger of sp_set_logger, and optionally to a second sink.
class HostLog final : public env::LogSink {
 public:
  // Before the first line.
  void set_second(std::unique_ptr<env::LogSink> sink) { second_ = std::move(sink); }

  bool Enabled(env::LogLevel level) const override;
  void Log(env::LogLevel level, std::string_view component, std::string_view text) override;

 private:
  std::unique_ptr<env::LogSink> second_;
};

}  // namespace storpool::capi
