#include "bindings/c/host.h"

#include <grpc/grpc.h>
#include <grpc/support/log.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <signal.h>

#include <atomic>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <mutex>
#include <string>
#include <thread>

#include "bindings/c/storpool.h"
#include "lib/env/posix/file_log.h"

namespace storpool::capi {
namespace {

static_assert(static_cast<int>(env::LogLevel::kDebug) == SP_LOG_DEBUG &&
              static_cast<int>(env::LogLevel::kError) == SP_LOG_ERROR);

struct Logger {
  std::atomic<int> level = INT_MAX;
  std::mutex mutex;  // guards what follows, and is held during a call
  sp_logger function = nullptr;
  void* context = nullptr;
} host_logger;

void LogToHost(int level, std::string_view component, std::string_view text) {
  if (level < host_logger.level) return;
  const std::lock_guard lock(host_logger.mutex);
  if (host_logger.function == nullptr) return;
  host_logger.function(host_logger.context, level, std::string(component).c_str(),
                       std::string(text).c_str());
}

void LogFromGrpc(gpr_log_func_args* line) {
  int level = SP_LOG_ERROR;
  if (line->severity == GPR_LOG_SEVERITY_INFO) level = SP_LOG_INFO;
  if (line->severity == GPR_LOG_SEVERITY_DEBUG) level = SP_LOG_DEBUG;
  LogToHost(level, "grpc", line->message);
}

constexpr std::chrono::seconds kGrpcShutdownLimit{5};

struct GrpcState {
  std::atomic<bool> is_inherited = false;
  std::mutex mutex;  // guards what follows, and is held across fork()
  int users = 0;
  bool is_running = false;
  std::chrono::steady_clock::time_point released;
} grpc_state;

// gRPC shuts down on a thread of its own, shortly after its last user has gone.
void BeforeFork() {
  grpc_state.mutex.lock();
  if (grpc_state.users > 0 || grpc_state.is_inherited) return;
  while (true) {
    grpc_state.is_running = grpc_is_initialized() != 0;
    if (!grpc_state.is_running) return;
    if (std::chrono::steady_clock::now() > grpc_state.released + kGrpcShutdownLimit) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

void AfterForkInParent() { grpc_state.mutex.unlock(); }

void AfterForkInChild() {
  grpc_state.is_inherited = grpc_state.is_running;
  grpc_state.mutex.unlock();
}

// Threads that are started during its lifetime inherit its mask.
class SignalsBlocked {
 public:
  SignalsBlocked() {
    sigset_t all;
    sigfillset(&all);
    sigdelset(&all, SIGBUS);  // The NVMe driver handles it for a pulled drive; blocked, it kills.
    pthread_sigmask(SIG_BLOCK, &all, &before_);
  }
  SignalsBlocked(const SignalsBlocked&) = delete;
  SignalsBlocked& operator=(const SignalsBlocked&) = delete;
  ~SignalsBlocked() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

 private:
  sigset_t before_;
};

constexpr std::chrono::seconds kExitLimit{15};
std::atomic<int> unfinished_at_exit = 0;

void AwaitUnfinished() {
  const auto limit = std::chrono::steady_clock::now() + kExitLimit;
  while (!IsForked() && unfinished_at_exit > 0 && std::chrono::steady_clock::now() < limit) {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

}  // namespace

Thread::~Thread() {
  if (thread_ && pthread_equal(*thread_, pthread_self()) != 0) Detach();
  if (thread_) pthread_join(*thread_, nullptr);
}

bool Thread::Start(std::function<void()> work) {
  using Work = std::function<void()>;
  const auto run = [](void* given) -> void* {
    const std::unique_ptr<Work> owned(static_cast<Work*>(given));
    (*owned)();
    return nullptr;
  };
  Work* const given = new Work(std::move(work));
  const SignalsBlocked blocked;
  if (pthread_create(&thread_.emplace(), nullptr, run, given) == 0) return true;
  thread_.reset();
  delete given;
  return false;
}

void Thread::Detach() {
  if (const auto thread = std::exchange(thread_, std::nullopt)) pthread_detach(*thread);
}

absl::Status Shielded(absl::FunctionRef<absl::Status()> work) {
  absl::Status status;
  if (Thread().Start([&] { status = work(); })) return status;
  const SignalsBlocked blocked;
  return work();
}

bool RunBeforeExit(std::function<void()> work) {
  [[maybe_unused]] static const int registered = std::atexit(AwaitUnfinished);
  ++unfinished_at_exit;
  Thread thread;
  const bool has_started = thread.Start([work = std::move(work)] {
    work();
    --unfinished_at_exit;
  });
  thread.Detach();
  if (!has_started) --unfinished_at_exit;
  return has_started;
}

GrpcUse::GrpcUse() {
  // Our threads, and handles in the host's static variables, use TLS until the process is gone.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  // Fork handlers run in reverse order of registration, and ours must run before those that gRPC
  // registers when it first starts.
  grpc_init();
  static std::once_flag once;
  std::call_once(once, pthread_atfork, BeforeFork, AfterForkInParent, AfterForkInChild);
  const std::lock_guard lock(grpc_state.mutex);
  ++grpc_state.users;
  grpc_state.is_running = true;
}

GrpcUse::~GrpcUse() {
  grpc_shutdown();
  const std::lock_guard lock(grpc_state.mutex);
  --grpc_state.users;
  grpc_state.released = std::chrono::steady_clock::now();
}

bool IsForked() { return grpc_state.is_inherited; }

absl::Status ForkedError() {
  return absl::UnavailableError(
      "this process was forked while its parent was connected to a cluster: free all handles "
      "before the fork, or exec a program in the child");
}

bool HostLog::Enabled(env::LogLevel level) const {
  return level >= env::LogLevel::kInfo || static_cast<int>(level) >= host_logger.level ||
         (second_ != nullptr && second_->Enabled(level));
}

void HostLog::Log(env::LogLevel level, std::string_view component, std::string_view text) {
  if (level >= env::LogLevel::kInfo) tail_.Add(env::FormatLogLine(level, component, text));
  if (second_ != nullptr) second_->Log(level, component, text);
  LogToHost(static_cast<int>(level), component, text);
}

extern "C" void sp_set_logger(int level, sp_logger logger, void* context) {
  if (IsForked()) return;  // nothing logs here, and a thread of the parent may hold the mutex
  const std::lock_guard lock(host_logger.mutex);
  host_logger.level = logger == nullptr ? INT_MAX : level;
  host_logger.function = logger;
  host_logger.context = context;
  gpr_set_log_function(logger == nullptr ? nullptr : LogFromGrpc);
}

}  // namespace storpool::capi
