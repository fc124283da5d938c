// A program that runs beside this process, as its child.
//
// Invariants: it gets only the environment that Start is given. A confined child has no more
// privileges than its user, and the kernel kills it when the thread that started it ends.
// One thread.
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
    // False: it keeps this process's privileges, reads nothing, and is looked for in PATH.
    // `prepare` is not run, and starting it does not copy this process's page tables.
    bool is_confined = true;
  };
  static absl::StatusOr<std::unique_ptr<ChildProcess>> Start(const std::vector<std::string>& words,
                                                             const Options& options);

  bool Running();
  pid_t pid() const { return pid_; }  // 0 once it is known to have ended
  // Without asking it to end.
  void Kill();
  // In words, once it does not run.
  const std::string& how_it_ended() const { return how_it_ended_; }
  // Whether SIGKILL or SIGTERM ended it, rather than a failure of its own.
  bool was_killed() const { return was_killed_; }
  int exit_code() const { return exit_code_; }  // negative unless it has exited

 private:
  ChildProcess(pid_t pid, Duration patience) : pid_(pid), patience_(patience) {}
  pid_t pid_;  // 0: it has ended
  const Duration patience_;
  std::string how_it_ended_;
  bool was_killed_ = false;
  int exit_code_ = -1;
};

}  // namespace storpool::env
