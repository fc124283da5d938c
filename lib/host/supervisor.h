// Runs a host's daemons as child processes, where there is no systemd.
//
// Invariants: the daemons get the user and capabilities that their units would give them, and never
// outlive the thread that started them. One per process, because it handles SIGINT and SIGTERM.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/env/posix/child_process.h"
#include "lib/host/daemons.h"

namespace storpool::host {

class Supervisor final : public HostDaemons {
 public:
  struct Options {
    bool logs_to_files = false;  // STATE/PROGRAM.log instead of standard error
    bool restarts = true;        // a daemon that fails
    std::function<void(const std::string&)> report = nullptr;
  };

  Supervisor(HostLayout layout, Options options)
      : layout_(std::move(layout)), options_(std::move(options)) {}
  // Stops the client first, whose last writes go through the node.
  ~Supervisor() override;

  absl::Status CheckInstalled() override;
  std::optional<std::string> RunAsNode(const std::vector<std::string>& words) override;
  // Starts nothing if another process runs the daemons.
  absl::Status Start(const HostConfig& config) override;
  absl::Status Check() override;

  bool has_daemons() const { return !children_.empty(); }
  // From now on SIGINT and SIGTERM only set `is_signalled`. Start does this too.
  static void CatchSignals();
  static bool is_signalled();
  // Blocks until `is_over` or all daemons have ended. False if one of them ended by failing.
  bool Run(const std::function<bool()>& is_over = is_signalled);

 private:
  struct Child {
    std::string program;
    uint32_t capabilities = 0;  // a bit for each
    std::unique_ptr<env::ChildProcess> process = nullptr;
    std::chrono::steady_clock::time_point start_at = {};
    int failures = 0;
    bool has_ended = false;  // and is not restarted
  };

  std::string LogOf(const Child& child) const;
  absl::Status Spawn(Child& child);
  void Poll(Child& child);

  const HostLayout layout_;
  const Options options_;
  std::unique_ptr<env::Descriptor> lock_;
  std::vector<Child> children_;  // in the order of their start
  bool has_failed_ = false;
  // Only if another process runs the daemons, whose failures this one cannot see.
  std::optional<std::chrono::steady_clock::time_point> explain_wait_at_;
};

}  // namespace storpool::host
