#include "lib/env/posix/run_program.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/child_process.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/posix_clock.h"

namespace storpool::env {

absl::StatusOr<ProgramResult> RunProgram(const std::vector<std::string>& words,
                                         const ProgramOptions& options) {
  std::array<int, 2> ends = {};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) {
    return absl::ErrnoToStatus(errno, "cannot run " + words[0]);
  }
  Descriptor from_child(ends[0]), to_parent(ends[1]);
  const auto prepare = [&options] {
    if (options.ends_children) setpgid(0, 0);
    return !options.prepare || options.prepare();
  };
  ChildProcess::Options start = {options.environment.value_or(std::vector<std::string>()),
                                 prepare,
                                 Duration(),
                                 to_parent.fd(),
                                 options.keeps_stderr,
                                 options.is_confined};
  for (char** entry = environ; !options.environment && entry != nullptr && *entry != nullptr;
       ++entry) {
    start.environment.emplace_back(*entry);
  }
  const auto child = ChildProcess::Start(words, start);
  if (!child.ok()) return child.status();
  const absl::Cleanup end_children = [&, group = (*child)->pid()] {
    if (options.ends_children && (*child)->exit_code() != 0) kill(-group, SIGKILL);
  };
  to_parent.Close();
  const PosixClock clock;
  const Instant deadline = clock.Now() + options.time_limit;
  std::string output;
  // As large as the pipe, so that one read empties it.
  std::vector<char> piece(std::max(fcntl(from_child.fd(), F_GETPIPE_SZ), 1 << 16));
  // The end of the pipe is not awaited: a daemon that the program has started may keep it open.
  for (bool is_running = true; is_running;) {
    is_running = (*child)->Running();
    pollfd ready = {.fd = from_child.fd(), .events = POLLIN, .revents = 0};
    if (poll(&ready, 1, !is_running ? 0 : ready.fd < 0 ? 1 : 20) > 0) {
      const ssize_t size = TEMP_FAILURE_RETRY(read(ready.fd, piece.data(), piece.size()));
      if (size <= 0) from_child.Close();
      output.append(piece.data(), std::min<size_t>(std::max<ssize_t>(size, 0),
                                                   options.output_bytes_max - output.size()));
    }
    if (options.watch) SP_RETURN_IF_ERROR(options.watch(output));
    if (is_running && options.time_limit != Duration() && clock.Now() > deadline) {
      return absl::DeadlineExceededError(absl::StrCat(words[0], " has not ended within ",
                                                      options.time_limit.millis() / 1000, " s"));
    }
  }
  return ProgramResult{(*child)->exit_code(), (*child)->how_it_ended(), std::move(output)};
}

}  // namespace storpool::env
