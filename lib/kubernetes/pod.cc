#include "lib/kubernetes/pod.h"

#include <atomic>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <thread>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/host/supervisor.h"
#include "lib/kubernetes/files.h"
#include "lib/kubernetes/member.h"

namespace storpool::kubernetes {
namespace {

using host::Supervisor;
using std::chrono::seconds;
using std::chrono::steady_clock;

constexpr char kReady[] = "ready";
constexpr seconds kBusyPause{1}, kProblemPause{5}, kEndPause{10}, kIdlePause{30};
constexpr seconds kFirstPause{2};    // shows a daemon that fails at its start
constexpr seconds kFailureTime{15};  // a daemon that ends twice within it keeps failing
constexpr seconds kWaitMax{180};     // after this, a wait without daemons counts as a problem

bool IsWait(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) ||
         absl::IsCancelled(status);
}

class Pod {
 public:
  Pod(Role& role, const host::HostLayout& layout, std::string folder, env::LogSink& log)
      : role_(role), layout_(layout), folder_(std::move(folder)), log_(log) {}

  int Run() {
    Supervisor::CatchSignals();
    Show(absl::UnavailableError("starting"));
    LinkSettings();
    const auto began = steady_clock::now();
    while (!Supervisor::is_signalled()) {
      Supervisor supervisor(layout_, {.report = std::bind_front(&Pod::NoteEnd, this)});
      absl::Status status = role_.Start(supervisor);
      if (supervisor.has_daemons()) return Supervise(supervisor);
      if (status.ok()) status = absl::UnavailableError("another process runs this host's daemons");
      Show(status);
      if ((!IsWait(status) || steady_clock::now() > began + kWaitMax) && IsUnreported()) {
        return Report();
      }
      Pause(IsWait(status) ? kBusyPause : kProblemPause);
    }
    return 0;
  }

 private:
  // storpoolctl needs a settings file that exists, also before the host is set up.
  void LinkSettings() const {
    const std::string links = folder_ + "/storpool.conf.d";
    std::ofstream(folder_ + "/storpool.conf").close();
    std::error_code exists;
    std::filesystem::create_directory(links, exists);
    std::filesystem::create_symlink(layout_.settings, links + "/host.conf", exists);
    std::filesystem::create_symlink(PodSettingsPath(layout_), links + "/pod.conf", exists);
  }

  // The daemons die with the thread that has started them, so this one stays with them.
  int Supervise(Supervisor& supervisor) {
    std::atomic<int> code = -1;
    const std::jthread tender([&] { code = Tend(); });
    supervisor.Run([&code] { return code >= 0; });
    have_daemons_ended_ = true;
    // The command that has ended them, such as `host remove`, may run in this container.
    if (code < 0) std::this_thread::sleep_for(kEndPause);
    return std::max(code.load(), 0);
  }

  int Tend() {
    bool was_ready = false, must_report = false;
    absl::Status obstacle;
    Pause(kFirstPause);
    while (!have_daemons_ended_) {
      if (const bool is_deleted = Supervisor::is_signalled(); is_deleted || must_report) {
        const absl::Status before = std::exchange(obstacle, role_.PrepareStop());
        if (obstacle.ok()) return is_deleted ? 0 : Report();
        if (is_deleted && obstacle != before) {
          log_.Log(env::LogLevel::kWarning, kComponent,
                   absl::StrCat("waiting to stop: ", obstacle.message(),
                                "; 'kubectl delete pod --now' stops it regardless"));
        }
      }
      absl::Status status = role_.Tend();
      if (status.ok() || IsWait(status)) status = CheckDaemons(std::move(status));
      // An unready pod is replaced out of turn, so the trouble of other hosts must not count.
      if (!was_ready || !IsWait(status)) Show(status);
      was_ready = was_ready || status.ok();
      must_report = !was_ready && !IsWait(status) && IsUnreported();
      Pause(status.ok() ? kIdlePause : IsWait(status) || must_report ? kBusyPause : kProblemPause);
    }
    return 0;
  }

  void NoteEnd(const std::string& text) {
    log_.Log(env::LogLevel::kWarning, kComponent, text);
    const std::lock_guard lock(mutex_);
    const auto now = steady_clock::now();
    is_failing_ = now - std::exchange(ended_at_, now) < kFailureTime;
    ended_ = text.substr(0, text.find(' '));
  }

  // Metadata may still count a daemon as running that has just failed again.
  absl::Status CheckDaemons(absl::Status otherwise) {
    const std::lock_guard lock(mutex_);
    if (steady_clock::now() - ended_at_ > kFailureTime) return otherwise;
    if (!is_failing_) return absl::UnavailableError("waiting for " + ended_ + " to start again");
    return absl::FailedPreconditionError(ended_ + " keeps failing; this pod's log has the cause");
  }

  // After a signal, the work is only to stop.
  void Pause(seconds time) const {
    const auto now = steady_clock::now();
    const bool was_signalled = Supervisor::is_signalled();
    for (const auto end = now + (was_signalled ? kBusyPause : time);
         steady_clock::now() < end && !have_daemons_ended_ &&
         was_signalled == Supervisor::is_signalled();) {
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
  }

  void Show(const absl::Status& status) {
    std::string text(status.ok() ? kReady : InChartTerms(status).message());
    absl::StripAsciiWhitespace(&text);
    if (std::exchange(shown_, text) == text) return;
    is_problem_ = !status.ok() && !IsWait(status);
    log_.Log(is_problem_ ? env::LogLevel::kError : env::LogLevel::kInfo, kComponent, text);
    std::ofstream(folder_ + "/state.new") << text;
    std::rename((folder_ + "/state.new").c_str(), (folder_ + "/state").c_str());
  }

  // A further restart could interrupt the remedy.
  bool IsUnreported() const {
    const std::string reported = ReadText(folder_ + "/reported");
    return reported.empty() || (reported == "wait" && is_problem_);
  }

  int Report() const {
    std::ofstream(folder_ + "/reported") << (is_problem_ ? "problem" : "wait");
    std::ofstream(folder_ + "/message") << shown_;
    return 1;
  }

  Role& role_;
  const host::HostLayout& layout_;
  const std::string folder_;
  env::LogSink& log_;
  std::string shown_;
  bool is_problem_ = false;  // `shown_` is one
  std::atomic<bool> have_daemons_ended_ = false;
  std::mutex mutex_;   // guards the rest
  std::string ended_;  // the daemon that has ended last
  steady_clock::time_point ended_at_;
  bool is_failing_ = false;
};

}  // namespace

int RunPod(Role& role, const host::HostLayout& layout, const std::string& folder,
           env::LogSink& log) {
  return Pod(role, layout, folder, log).Run();
}

}  // namespace storpool::kubernetes
