#include "lib/host/supervisor.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <thread>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/run_program.h"
#include "lib/remedy/remedy.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/process/program.h"

namespace storpool::host {
namespace {

constexpr char kMetadataProgram[] = "storpool_metadata";
constexpr char kNodeProgram[] = "storpool_node";
constexpr char kClientProgram[] = "storpool_client";
// These four as in daemons/system/*.service.
constexpr uint32_t kMetadataCapabilities =
    1u << CAP_NET_BIND_SERVICE | 1u << CAP_NET_ADMIN | 1u << CAP_NET_RAW;
constexpr uint32_t kClientCapabilities = 1u << CAP_SYS_ADMIN | 1u << CAP_SYS_RESOURCE |
                                         1u << CAP_DAC_OVERRIDE | 1u << CAP_NET_ADMIN |
                                         1u << CAP_NET_RAW;
constexpr std::chrono::seconds kRestartDelay{3};
constexpr std::chrono::seconds kSilentWaitMax{8};
constexpr Duration kStopTimeout = Duration::Seconds(60);

std::atomic<bool> has_signal = false;

// Between fork and exec, so system calls only. A container may lack some of the capabilities.
bool BecomeUser(const ServiceUser& user, gid_t group, uint32_t capabilities) {
  __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, 2> sets = {};
  if (prctl(PR_SET_KEEPCAPS, 1) != 0 || syscall(SYS_setgroups, 1, &group) != 0 ||
      setgid(user.gid) != 0 || setuid(user.uid) != 0 ||
      syscall(SYS_capget, &header, sets.data()) != 0) {
    return false;
  }
  const uint32_t kept = capabilities & sets[0].permitted;
  sets = {{{kept, kept, kept}, {}}};
  if (syscall(SYS_capset, &header, sets.data()) != 0) return false;
  for (int bit = 0; bit < 32; ++bit) {
    if ((kept >> bit & 1) != 0) prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, bit, 0, 0);
  }
  return true;
}

std::string LastLineOf(const std::string& path) {
  std::ifstream file(path);
  std::string last;
  for (std::string line; std::getline(file, line);) last = line;
  return last;
}

}  // namespace

std::vector<std::string> DaemonEnvironment() {
  std::vector<std::string> kept;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view variable = *entry;
    if (!variable.starts_with("SP_") && !variable.starts_with("STORPOOL_") &&
        !variable.starts_with("NOTIFY_SOCKET=")) {
      kept.emplace_back(variable);
    }
  }
  return kept;
}

absl::StatusOr<std::string> FindOwnProgram(const std::string& program) {
  std::error_code error;
  std::string beside =
      std::filesystem::read_symlink("/proc/self/exe", error).replace_filename(program);
  if (!error && access(beside.c_str(), X_OK) == 0) return beside;
  absl::StatusOr<std::string> found = env::FindProgram(program);
  if (found.ok()) return found;
  return absl::FailedPreconditionError(
      program + " is neither beside this program nor in PATH; install it there");
}

Supervisor::~Supervisor() {
  while (!children_.empty()) children_.pop_back();
}

absl::Status Supervisor::CheckInstalled() {
  for (const char* program : {kMetadataProgram, kNodeProgram, kClientProgram}) {
    SP_RETURN_IF_ERROR(FindOwnProgram(program).status());
  }
  return absl::OkStatus();
}

std::optional<std::string> Supervisor::RunAsNode(const std::vector<std::string>& words) {
  const absl::StatusOr<std::string> program = FindOwnProgram("storpoolctl");
  if (!layout_.user || !program.ok()) return std::nullopt;
  std::vector<std::string> all = words;
  all.insert(all.begin(), *program);
  const auto become_node = [user = *layout_.user] { return BecomeUser(user, user.disk_gid, 0); };
  const auto result = env::RunProgram(
      all, {.environment = DaemonEnvironment(), .is_confined = true, .prepare = become_node});
  return result.ok() ? std::optional(result->output) : std::nullopt;
}

void Supervisor::CatchSignals() {
  for (const int number : {SIGINT, SIGTERM}) std::signal(number, [](int) { has_signal = true; });
  std::signal(SIGPIPE, SIG_IGN);  // the daemons outlive the reader of this program's output
}

bool Supervisor::is_signalled() { return has_signal; }

absl::Status Supervisor::Start(const HostConfig& config) {
  // A second call adds the node, if the first had no disks.
  const auto is_node = [](const Child& child) { return child.program == kNodeProgram; };
  if (!children_.empty() && !config.disks.empty() && std::ranges::none_of(children_, is_node)) {
    return Spawn(*children_.insert(std::prev(children_.end()), Child{kNodeProgram}));
  }
  auto lock = TryLockDaemons(layout_);
  if (!lock.ok()) return lock.status();
  if (*lock == nullptr) {
    if (children_.empty()) explain_wait_at_ = std::chrono::steady_clock::now() + kSilentWaitMax;
    return absl::OkStatus();
  }
  lock_ = *std::move(lock);
  if (constexpr char kRun[] = "/run/storpool"; layout_.user && !PathExists(kRun)) {
    SP_RETURN_IF_ERROR(MakeOpenDirectory(kRun));
    SP_RETURN_IF_ERROR(layout_.Give(kRun));
  }
  CatchSignals();
  if (config.runs_metadata()) children_.push_back({kMetadataProgram, kMetadataCapabilities});
  if (!config.disks.empty()) children_.push_back({kNodeProgram});
  children_.push_back({kClientProgram, kClientCapabilities});
  for (Child& child : children_) SP_RETURN_IF_ERROR(Spawn(child));
  return absl::OkStatus();
}

std::string Supervisor::LogOf(const Child& child) const {
  return absl::StrCat(layout_.state, "/", child.program, ".log");
}

absl::Status Supervisor::Spawn(Child& child) {
  const absl::StatusOr<std::string> path = FindOwnProgram(child.program);
  if (!path.ok()) return path.status();
  const env::Descriptor log(
      options_.logs_to_files
          ? open(LogOf(child).c_str(), O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600)
          : fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0));
  if (log.fd() < 0) return absl::ErrnoToStatus(errno, "cannot write " + LogOf(child));
  const auto prepare = [&, &user = layout_.user, is_node = child.program == kNodeProgram] {
    setsid();  // Ctrl-C must not stop all three at once
    umask(0077);
    return !user || BecomeUser(*user, is_node ? user->disk_gid : user->gid, child.capabilities);
  };
  Runner runner = remedy::RunnerOfProcess();
  if (!remedy::IsPod(runner)) runner.set_kind(Runner::CLUSTER_RUN);
  runner.set_directory(layout_.user ? "" : layout_.state);
  std::vector<std::string> environment = DaemonEnvironment();
  environment.insert(environment.begin(),
                     absl::StrCat(server::kRunnerVariable, "=",
                                  absl::BytesToHexString(runner.SerializeAsString())));
  auto process = env::ChildProcess::Start({*path, "--config=" + layout_.settings},
                                          {environment, prepare, kStopTimeout, log.fd()});
  if (!process.ok()) return process.status();
  child.process = *std::move(process);
  return absl::OkStatus();
}

void Supervisor::Poll(Child& child) {
  const auto now = std::chrono::steady_clock::now();
  if (child.has_ended || now < child.start_at) return;
  if (child.process != nullptr && child.process->Running()) return;
  const std::unique_ptr<env::ChildProcess> ended = std::move(child.process);
  if (ended != nullptr && ended->exit_code() == 0) {
    child.has_ended = true;
    return options_.report(child.program + " has stopped");
  }
  const std::string failure = ended ? ended->how_it_ended() : std::string(Spawn(child).message());
  if (failure.empty()) return;
  ++child.failures;
  child.start_at = now + kRestartDelay;
  child.has_ended = has_failed_ = !options_.restarts;
  options_.report(absl::StrCat(child.program, " failed: ", failure,
                               options_.restarts ? "; restarting it" : ""));
}

absl::Status Supervisor::Check() {
  if (is_signalled()) return absl::CancelledError("interrupted");
  if (explain_wait_at_ && std::chrono::steady_clock::now() > *explain_wait_at_ && options_.report) {
    explain_wait_at_.reset();
    options_.report(absl::StrCat(
        "still waiting for this host's daemons, which another command runs; if one does not start, "
        "that command's output or the logs in ",
        layout_.state, " say why"));
  }
  for (Child& child : children_) {
    Poll(child);
    // The first start may meet the dying daemons of an interrupted command.
    if (!child.has_ended && child.failures < 2) continue;
    if (!options_.logs_to_files) {
      return absl::FailedPreconditionError(child.program + " does not run; see its log above");
    }
    return absl::FailedPreconditionError(absl::StrCat(
        child.program, " does not run: ", LastLineOf(LogOf(child)), " (see ", LogOf(child), ")"));
  }
  return absl::OkStatus();
}

bool Supervisor::Run(const std::function<bool()>& is_over) {
  for (bool is_needed = true; is_needed && !is_over();) {
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
    is_needed = false;
    for (Child& child : children_) {
      Poll(child);
      // A standby hears of no shutdown.
      const bool stands_by =
          child.program == kMetadataProgram && embed::CheckNoStore(layout_.metadata()).ok();
      is_needed = is_needed || (!child.has_ended && !stands_by);
    }
  }
  return !has_failed_;
}

}  // namespace storpool::host
