#include "lib/server/process/program.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdio>
#include <cstdlib>

#include "absl/flags/parse.h"
#include "absl/flags/usage.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/synchronization/mutex.h"
#include "lib/base/saved_text.h"
#include "lib/env/posix/descriptor_budget.h"
#include "lib/remedy/remedy.h"
#include "lib/server/config/flag_settings.h"

namespace storpool::server {

constinit const std::string_view kVersion = STORPOOL_VERSION;  // bazel/version.bzl

namespace {

sigset_t EndingSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  return signals;
}

// If systemd waits for this process to be ready (Type=notify, sd_notify(3)), it is.
void TellSystemd() {
  const char* const path = std::getenv("NOTIFY_SOCKET");
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  if (path == nullptr || std::string_view(path).size() >= sizeof(address.sun_path)) return;
  std::string_view(path).copy(address.sun_path, sizeof(address.sun_path) - 1);
  if (path[0] == '@') address.sun_path[0] = '\0';  // a name that is in no file system
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  constexpr std::string_view kReady = "READY=1";
  const auto length =
      static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::string_view(path).size());
  sendto(fd, kReady.data(), kReady.size(), 0, reinterpret_cast<const sockaddr*>(&address), length);
  close(fd);
}

// False if one of the ending signals arrived.
bool Sleep(Duration time) {
  const sigset_t signals = EndingSignals();
  const timespec limit = {time.nanos() / 1'000'000'000, time.nanos() % 1'000'000'000};
  return sigtimedwait(&signals, nullptr, &limit) < 0;
}

size_t EndOfAddress(std::string_view text) {
  size_t end = 0;
  while (end < text.size() && text[end] != ',' && BlankBytes(text.substr(end)) == 0) ++end;
  return end;
}

// Metadata's port for an address that has none. What has a colon of another kind, such as
// unix:PATH, stays as it is.
std::string WithPort(std::string_view address) {
  const std::string port(kMetadataAddress.substr(kMetadataAddress.rfind(':')));
  const std::string said(address);
  const bool is_ipv6 = std::ranges::count(said, ':') > 1 &&
                       said.find_first_not_of("0123456789abcdefABCDEF:.") == std::string::npos;
  if (is_ipv6) return absl::StrCat("[", said, "]", port);
  const bool has_port = said.find(':') != std::string::npos && said.back() != ']';
  return has_port ? said : said + port;
}

// Lines of a terminal, each six columns in.
std::string Indented(const std::string& text) {
  constexpr size_t kColumns = 74;
  std::string lines, line;
  const std::vector<std::string> words = absl::StrSplit(text, ' ');
  for (const std::string& word : words) {
    if (!line.empty() && line.size() + 1 + word.size() > kColumns) {
      absl::StrAppend(&lines, "      ", line, "\n");
      line.clear();
    }
    absl::StrAppend(&line, line.empty() ? "" : " ", word);
  }
  return absl::StrCat(lines, "      ", line, "\n");
}

// Of the daemon's own flags. Abseil's --help would end with exit code 1.
std::string HelpOfFlags(std::string_view program) {
  std::string text;
  for (const auto& [name, flag] : FlagsOfDaemon()) {
    std::string help = absl::StrCat(flag->Help(), ".");
    if (const std::string value = flag->DefaultValue(); !value.empty()) {
      absl::StrAppend(&help, " Default: ", value, ".");
    }
    absl::StrAppend(&help, " Setting: ", SettingOf(program, name));
    if (const std::string shared(SharedSettingOf(name)); !shared.empty()) {
      absl::StrAppend(&help, ", else ", shared);
    }
    absl::StrAppend(&text, "  --", name, "=VALUE\n", Indented(help + "."));
  }
  return text;
}

std::string& ParsedSettings() {
  static auto* const settings = new std::string;
  return *settings;
}

}  // namespace

Ending::Ending() {
  const sigset_t signals = EndingSignals();
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  signal(SIGXFSZ, SIG_IGN);  // a file that may not grow is an error of that file
  signal(SIGPIPE, SIG_IGN);  // so is a pipe that nobody reads: the daemon outlives its log
}

int Ending::Wait() {
  TellSystemd();
  const sigset_t signals = EndingSignals();
  int which = 0;
  sigwait(&signals, &which);
  return exit_code();
}

int Ending::Wait(const std::function<bool()>& is_over) {
  TellSystemd();
  while (Sleep(Duration::Seconds(1)) && !is_over()) {
  }
  return exit_code();
}

int Ending::Wait(const std::function<bool()>& is_over, const std::function<absl::Status()>& ready,
                 env::LogSink& log, Duration limit) {
  constexpr int kSteps = 300;
  for (int step = 0;; ++step) {
    const absl::Status status = ready();
    if (status.ok()) break;
    if (step == kSteps / 10) {
      log.Log(env::LogLevel::kInfo, "start", absl::StrCat("waiting: ", status.message()));
    } else if (step == kSteps) {
      log.Log(env::LogLevel::kWarning, "start",
              absl::StrCat("services ordered after this one start now, while it keeps trying: ",
                           status.message()));
      break;
    }
    if (!Sleep(limit / kSteps) || is_over()) return exit_code();
  }
  return Wait(is_over);
}

absl::Status RestartProgram(char** argv) {
  execvp(argv[0], argv);
  return absl::ErrnoToStatus(errno, absl::StrCat("cannot restart ", argv[0]));
}

bool Ending::Pause(Duration time) {
  TellSystemd();
  return Sleep(time);
}

void Ending::Fail(std::string_view reason) {
  std::fprintf(stderr, "%.*s\n", static_cast<int>(reason.size()), reason.data());
  failed_ = true;
  kill(getpid(), SIGTERM);
}

void Ending::Stop(std::string_view reason) {
  std::fprintf(stderr, "stopping: %.*s\n", static_cast<int>(reason.size()), reason.data());
  kill(getpid(), SIGTERM);
}

void ParseFlags(std::string_view program, std::string_view usage, int argc, char** argv) {
  const auto asks = [&](std::string_view what) {
    return std::any_of(argv + 1, argv + argc, [&](const char* word) { return what == word; });
  };
  if (asks("--help")) {
    const std::string text = absl::StrCat(
        std::string(usage), "\n\n", HelpOfFlags(program), "  --help\n", "  --version\n\n",
        "Settings are read from the environment and from ", std::string(kSettingsPath),
        ",\nor the file that --config=FILE or STORPOOL_CONFIG names.\n"
        "The environment overrides the file; the command line overrides both.\n");
    std::fputs(text.c_str(), stdout);
    std::exit(0);
  }
  if (asks("--version")) {
    std::puts(absl::StrCat(std::string(program), " ", std::string(kVersion)).c_str());
    std::exit(0);
  }
  // Debian builds Abseil with its aids for debugging: each lock that gRPC takes would go into a
  // graph of all locks first.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  env::RaiseDescriptorLimit();
  const char* const runner = std::getenv(kRunnerVariable);
  if (runner == nullptr ||
      !remedy::RunnerOfProcess().ParseFromString(absl::HexStringToBytes(runner))) {
    remedy::RunnerOfProcess().set_kind(Runner::SYSTEMD);
  }
  absl::SetProgramUsageMessage(std::string(usage));
  // --config decides where the other flags get their defaults, so it cannot be one of them.
  const auto takes_config = [](std::string_view word) {
    constexpr std::string_view kFlag = "--config=";
    return word.starts_with(kFlag) && setenv(kSettingsVariable, word.data() + kFlag.size(), 1) == 0;
  };
  argc = static_cast<int>(std::remove_if(argv + 1, argv + argc, takes_config) - argv);
  if (const absl::Status set = SetFlags(program); !set.ok()) std::exit(StartFailed(program, set));
  const std::vector<char*> left = absl::ParseCommandLine(argc, argv);
  for (const auto& [name, flag] : FlagsOfDaemon()) {
    absl::StrAppend(&ParsedSettings(), SettingOf(program, name), "=", flag->CurrentValue(), "\n");
  }
  if (left.size() < 2) return;
  std::exit(StartFailed(program, absl::InvalidArgumentError(absl::StrCat(
                                     "\"", left[1], "\" is not a flag; join a value to its ",
                                     "flag, --flag=VALUE, without spaces; see --help"))));
}

const std::string& SettingsAtStart() { return ParsedSettings(); }

absl::StatusOr<uint16_t> TakeId(std::string_view text, uint16_t min, uint16_t max) {
  const std::string range = absl::StrCat(min, "..", max);
  if (text.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("give --id, or SP_OURID in /etc/storpool.conf: ", range));
  }
  int id = 0;
  if (absl::SimpleAtoi(absl::string_view(text.data(), text.size()), &id) && id >= min &&
      id <= max) {
    return static_cast<uint16_t>(id);
  }
  return absl::InvalidArgumentError(
      absl::StrCat("--id=", std::string(text), " is not in ", range,
                   "; the default is SP_OURID in /etc/storpool.conf"));
}

absl::Status CheckGiven(std::string_view value, std::string_view program, std::string_view flag) {
  if (!value.empty()) return absl::OkStatus();
  const std::string_view name = flag.substr(2, flag.find('=') - 2);
  return absl::InvalidArgumentError(absl::StrCat("give ", std::string(flag), ", or ",
                                                 SettingOf(program, name), " in ",
                                                 std::string(kSettingsPath)));
}

absl::StatusOr<env::LogLevel> ParseLogLevel(std::string_view text) {
  if (text == "debug") return env::LogLevel::kDebug;
  if (text == "info") return env::LogLevel::kInfo;
  if (text == "warning") return env::LogLevel::kWarning;
  if (text == "error") return env::LogLevel::kError;
  return absl::InvalidArgumentError(
      absl::StrCat("--log_level=", std::string(text), " must be debug, info, warning or error"));
}

std::vector<std::string> SplitAddresses(std::string_view text) {
  std::vector<std::string> addresses;
  while (!text.empty()) {
    const size_t blank = BlankBytes(text);
    const size_t gap = blank > 0 ? blank : text[0] == ',' ? 1 : 0;
    if (gap > 0) {
      text.remove_prefix(gap);
      continue;
    }
    const size_t end = EndOfAddress(text);
    addresses.push_back(WithPort(text.substr(0, end)));
    text.remove_prefix(end);
  }
  return addresses;
}

std::vector<std::string> SplitPaths(std::string_view text) {
  std::vector<std::string> paths;
  for (const absl::string_view piece :
       absl::StrSplit(absl::string_view(text.data(), text.size()), ',')) {
    const std::string_view path = StripBlanks({piece.data(), piece.size()});
    if (!path.empty()) paths.emplace_back(path);
  }
  return paths;
}

int StartFailed(std::string_view program, const absl::Status& why) {
  const std::string text(why.message());
  std::fprintf(stderr, "%.*s: %s\n", static_cast<int>(program.size()), program.data(),
               text.c_str());
  return 1;
}

void ForbidCoreDumps() { prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); }

}  // namespace storpool::server
