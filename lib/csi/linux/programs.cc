#include "lib/csi/linux/programs.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::csi {
namespace {

constexpr size_t kOutputBytesMax = 1000;  // It ends up in the header of an error.

// 0, or an errno.
int Spawn(const std::vector<std::string>& words, int output, pid_t& pid) {
  std::vector<char*> arguments(words.size() + 1);
  for (size_t i = 0; i < words.size(); ++i) arguments[i] = const_cast<char*>(words[i].c_str());
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&files, output, STDERR_FILENO);
  // Daemons wait for the signals that end them, and so have them blocked.
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  const int error =
      posix_spawnp(&pid, words[0].c_str(), &files, &attributes, arguments.data(), environ);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  return error;
}

}  // namespace

absl::StatusOr<Host::Exit> RunProgram(const std::vector<std::string>& words) {
  std::array<int, 2> ends;
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return absl::ErrnoToStatus(errno, words[0]);
  const env::Descriptor from(ends[0]);
  env::Descriptor to(ends[1]);
  pid_t pid = 0;
  if (const int error = Spawn(words, to.fd(), pid); error != 0) {
    return absl::InternalError(absl::ErrnoToStatus(error, "cannot run " + words[0]).message());
  }
  to.Close();
  Host::Exit exit;
  std::array<char, 4096> piece;
  for (ssize_t size;
       (size = TEMP_FAILURE_RETRY(read(from.fd(), piece.data(), piece.size()))) > 0;) {
    exit.output.append(piece.data(), std::min<size_t>(size, kOutputBytesMax - exit.output.size()));
  }
  int status = 0;
  if (TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) != pid || !WIFEXITED(status)) {
    return absl::UnavailableError(absl::StrCat(words[0], " was killed"));
  }
  exit.code = WEXITSTATUS(status);
  return exit;
}

}  // namespace storpool::csi
