// The library's conduct in its host process: signals, forks and logging.
#pragma once

#include <pthread.h>

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/log_tail.h"

namespace storpool::capi {

// A thread that leaves all signals to the host, as do the threads that it starts.
class Thread {
 public:
  Thread() = default;
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;
  // Waits for its end, unless it is the caller.
  ~Thread();

  // False if the process can have no more threads.
  bool Start(std::function<void()> work);
  void Detach();

 private:
  std::optional<pthread_t> thread_;
};

// Runs `work` on a Thread and waits for it, so that the caller's signals are delivered meanwhile,
// while the threads that gRPC or a server starts take none, and a SIGPIPE or SIGXFSZ is discarded.
absl::Status Shielded(absl::FunctionRef<absl::Status()> work);

// Runs `work` on a Thread for which only exit() waits, for some seconds. False as for Start.
bool RunBeforeExit(std::function<void()> work);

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
  std::string Tail() const override { return tail_.Text(); }

 private:
  std::unique_ptr<env::LogSink> second_;
  env::LogTail tail_;  // from kInfo up, also if nobody takes the lines
};

}  // namespace storpool::capi
