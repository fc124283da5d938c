// A program that runs beside this process, as its child.
//
// Always holds: it does not outlive the thread that started it, however that ends: the kernel kills
// it. What it prints goes where this process prints, and nothing of its environment is passed on:
// the arguments of Start say all. One thread.
#pragma once

#include <sys/types.h>
#include <unistd.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"

namespace storpool::env {

// Where PATH has a program of this name. kNotFound names it.
absl::StatusOr<std::string> FindProgram(const std::string& name);

class ChildProcess {
 public:
  // `words`: the path of the program, and its arguments. That it cannot be run is seen when it has
  // ended at once. `output`: a descriptor that gets all that it prints, instead of stderr.
  static absl::StatusOr<std::unique_ptr<ChildProcess>> Start(const std::vector<std::string>& words,
                                                             int output = STDERR_FILENO);
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;
  // Asks it to end, and waits; after `kPatience` it is killed.
  ~ChildProcess();
  static constexpr Duration kPatience = Duration::Seconds(5);

  struct Options {
    std::vector<std::string> environment;  // NAME=VALUE
    // Runs in the child before exec, so it may only make system calls. False: the child exits.
    std::function<bool()> prepare;
    Duration patience = kPatience;
    int output = STDERR_FILENO;
    bool keeps_stderr = false;  // `output` gets only its standard output
  };
  static absl::StatusOr<std::unique_ptr<ChildProcess>> Start(const std::vector<std::string>& words,
                                                             const Options& options);

  bool Running();
  // Without asking it to end.
  void Kill();
  // In words, once it does not run.
  const std::string& how_it_ended() const { return how_it_ended_; }
  // Whether SIGKILL or SIGTERM ended it, rather than a failure of its own.
  bool was_killed() const { return was_killed_; }
  bool succeeded() const { return succeeded_; }  // it exited with 0

 private:
  ChildProcess(pid_t pid, Duration patience) : pid_(pid), patience_(patience) {}
  pid_t pid_;  // 0: it has ended
  const Duration patience_;
  std::string how_it_ended_;
  bool was_killed_ = false;
  bool succeeded_ = false;
};

}  // namespace storpool::env
