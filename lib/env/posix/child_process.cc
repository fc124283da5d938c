#include "lib/env/posix/child_process.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"

namespace storpool::env {
namespace {

constexpr int kCannotRun = 127;

// In the child, between fork and exec: only what is safe there in a process that has threads.
[[noreturn]] void Become(char* const* words, char* const* environment,
                         const ChildProcess::Options& options, pid_t parent) {
  prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0);  // what the parent may do is its own
  // Early, because a change of user clears the death signal.
  if (options.prepare && !options.prepare()) _exit(kCannotRun);
  // An exec that gains capabilities, as root's does after dropping some, clears the death signal.
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) _exit(kCannotRun);  // it ended meanwhile
  // Daemons wait for these, and so have them blocked.
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  signal(SIGPIPE, SIG_DFL);
  // What some library has left open would keep ports and files from the next life of the parent.
  close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC);
  dup2(options.output, STDOUT_FILENO);
  if (!options.keeps_stderr) dup2(options.output, STDERR_FILENO);
  execve(words[0], words, environment);
  _exit(kCannotRun);
}

// Returns 0 or an errno.
int SpawnUnconfined(char* const* words, char* const* environment,
                    const ChildProcess::Options& options, pid_t& pid) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, options.output, STDOUT_FILENO);
  if (!options.keeps_stderr)
    posix_spawn_file_actions_adddup2(&files, options.output, STDERR_FILENO);
  posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  const int error = posix_spawnp(&pid, words[0], &files, &attributes, words, environment);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  return error;
}

std::vector<char*> ExecList(const std::vector<std::string>& words) {
  std::vector<char*> arguments;
  arguments.reserve(words.size() + 1);
  for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  return arguments;
}

std::string Describe(int status) {
  if (WIFSIGNALED(status)) return absl::StrCat("signal ", WTERMSIG(status), " ended it");
  return absl::StrCat("it ended with ", WEXITSTATUS(status));
}

}  // namespace

absl::StatusOr<std::string> FindProgram(const std::string& name) {
  const char* const path = std::getenv("PATH");
  for (const absl::string_view folder : absl::StrSplit(path == nullptr ? "" : path, ':')) {
    std::string candidate = absl::StrCat(folder, "/", name);
    if (access(candidate.c_str(), X_OK) == 0) return candidate;
  }
  return absl::NotFoundError(absl::StrCat(name, " is not installed"));
}

absl::StatusOr<std::unique_ptr<ChildProcess>> ChildProcess::Start(
    const std::vector<std::string>& words, int output) {
  return Start(words, {{}, nullptr, kPatience, output});
}

absl::StatusOr<std::unique_ptr<ChildProcess>> ChildProcess::Start(
    const std::vector<std::string>& words, const Options& options) {
  SP_CHECK(!words.empty());
  const std::vector<char*> arguments = ExecList(words), environment = ExecList(options.environment);
  pid_t pid = 0;
  if (options.is_confined) {
    const pid_t parent = getpid();
    pid = fork();
    if (pid < 0) return absl::ErrnoToStatus(errno, absl::StrCat("cannot start ", words[0]));
    if (pid == 0) Become(arguments.data(), environment.data(), options, parent);
  } else if (const int error =
                 SpawnUnconfined(arguments.data(), environment.data(), options, pid)) {
    return absl::ErrnoToStatus(error, "cannot run " + words[0]);
  }
  return std::unique_ptr<ChildProcess>(new ChildProcess(pid, options.patience));
}

ChildProcess::~ChildProcess() {
  using std::chrono::milliseconds;
  if (!Running()) return;
  kill(pid_, SIGTERM);
  constexpr int kLookEveryMs = 10;
  for (int64_t waited_ms = 0; waited_ms < patience_.millis(); waited_ms += kLookEveryMs) {
    if (!Running()) return;
    std::this_thread::sleep_for(milliseconds(kLookEveryMs));
  }
  Kill();
}

void ChildProcess::Kill() {
  if (pid_ == 0) return;
  kill(pid_, SIGKILL);
  waitpid(std::exchange(pid_, 0), nullptr, 0);
}

bool ChildProcess::Running() {
  if (pid_ == 0) return false;
  int status = 0;
  const pid_t ended = waitpid(pid_, &status, WNOHANG);
  if (ended == 0) return true;
  pid_ = 0;
  was_killed_ = WIFSIGNALED(status) && (WTERMSIG(status) == SIGKILL || WTERMSIG(status) == SIGTERM);
  if (ended > 0 && WIFEXITED(status)) exit_code_ = WEXITSTATUS(status);
  how_it_ended_ = ended < 0 ? "its exit status is unknown" : Describe(status);
  return false;
}

}  // namespace storpool::env
