// storpoolctl: administers a cluster, in StorPool's words. docs/reference/cli.md, storpoolctl(8).
#include <grpc/support/log.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <clocale>
#include <cstdlib>
#include <ctime>
#include <functional>
#include <iostream>
#include <utility>

#include "absl/strings/escaping.h"
#include "cli/command_process.h"
#include "cli/commands/run.h"
#include "cli/output/table.h"
#include "cli/terminal_editor.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/rpc/channel.h"
#include "lib/server/config/settings.h"

namespace {

// "root@host1"; under sudo, who has called that.
std::string UserHere() {
  const char* name = std::getenv("SUDO_USER");
  if (name == nullptr) name = std::getenv("USER");
  const std::string user = name != nullptr ? name : "uid" + std::to_string(getuid());
  return absl::CHexEscape(user + "@" + storpool::server::HostName());
}

// What a terminal says, or 0 if `fd` is none.
size_t ColumnsOf(int fd) {
  if (isatty(fd) != 1) return 0;
  winsize size = {};
  if (ioctl(fd, TIOCGWINSZ, &size) != 0 || size.ws_col == 0) return storpool::cli::kTerminalColumns;
  return size.ws_col;
}

std::string HistoryPath() {
  const char* home = std::getenv("HOME");
  return home == nullptr ? "" : std::string(home) + "/.storpoolctl_history";
}

}  // namespace

int main(int argc, char** argv) {
  std::setlocale(LC_CTYPE, "");  // letters beyond ASCII, in the line editor
  signal(SIGXFSZ, SIG_IGN);      // a file that may not grow is an error of that file
  // gRPC would say in its own words what an error says in ours.
  if (std::getenv("GRPC_VERBOSITY") == nullptr) gpr_set_log_function([](gpr_log_func_args*) {});
  absl::StatusOr<storpool::server::FileSettings> files = storpool::server::LoadSettings(
      storpool::server::SettingsPath(), storpool::server::HostName());
  if (!files.ok()) {
    std::cerr << "Error: invalidParam: " << files.status().message() << "\n";
    return storpool::cli::kUsage;
  }
  storpool::server::DoubtNames(storpool::server::SharedSettings(), *files);
  for (const std::string& doubt : files->doubts) std::cerr << "storpoolctl: " << doubt << "\n";
  storpool::server::AddEnvironment(environ, files->values);
  storpool::env::PosixEntropy entropy;
  storpool::rpc::Redialer redialer;
  storpool::cli::World world{
      .in = std::cin,
      .out = std::cout,
      .err = std::cerr,
      .in_is_terminal = isatty(STDIN_FILENO) == 1,
      .out_is_terminal = isatty(STDOUT_FILENO) == 1,
      .err_is_terminal = isatty(STDERR_FILENO) == 1,
      .columns = [] { return ColumnsOf(STDOUT_FILENO); },
      .settings = std::move(files->values),
      .entropy = entropy,
      .connect = std::ref(redialer),
      .now_seconds = [] { return static_cast<int64_t>(std::time(nullptr)); },
      .sleep = [](int64_t seconds) { sleep(static_cast<unsigned>(seconds)); },
      .open_editor =
          [] {
            return storpool::cli::MakeTerminalEditor(HistoryPath(),
                                                     [] { return ColumnsOf(STDOUT_FILENO); });
          },
      .run_apart = storpool::cli::RunAsProcess,
      .user = UserHere(),
  };
  const int code = storpool::cli::Run({argv + 1, argv + argc}, world);
  std::cout.flush();
  // To take gRPC and OpenSSL apart in order would add milliseconds to each command of a script.
  std::_Exit(code);
}
