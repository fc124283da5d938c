// What the mains of the daemons share: the wait for the end, and the meaning of common flags.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/log_sink.h"

namespace storpool::server {

// SIGTERM and SIGINT end a daemon cleanly. Made first in main, before any thread: they inherit that
// these signals are blocked.
class Ending {
 public:
  Ending();
  // The daemon serves: tells systemd so, and waits for one of the signals or for Fail. Returns the
  // exit code of the process: 0 or 1.
  int Wait();
  // Likewise, but also until `is_over`, which is asked every second.
  int Wait(const std::function<bool()>& is_over);
  // Likewise, but tells systemd only once `ready` is OK, or after `limit`: it holds up the boot.
  // Logs the message of `ready` when a tenth of that time has passed, and at its end.
  int Wait(const std::function<bool()>& is_over, const std::function<absl::Status()>& ready,
           env::LogSink& log, Duration limit = Duration::Seconds(30));
  int exit_code() const { return failed_ ? 1 : 0; }
  // Before Wait, for a daemon that is ready but idle: waits that long. False if it is to end.
  static bool Pause(Duration time);
  // Any thread: the daemon cannot go on. The reason goes to standard error.
  void Fail(std::string_view reason);
  // Any thread: ends the daemon as SIGTERM does. The reason goes to standard error.
  static void Stop(std::string_view reason);

 private:
  std::atomic<bool> failed_ = false;
};

// A Runner in hexadecimal, from the program that has started this daemon. Without it: systemd.
inline constexpr char kRunnerVariable[] = "LIBSTORPOOL_RUNNER";

// Takes the settings of the machine (flag_settings.h), then the command line. --help says `usage`
// and the flags of daemons/, --version the release; both end the program, with exit code 0. What is
// not understood ends it with 1, and is named.
void ParseFlags(std::string_view program, std::string_view usage, int argc, char** argv);
// The value that ParseFlags has given to each flag, as lines of a settings file.
const std::string& SettingsAtStart();

// The id of a node or client, as --id or SP_OURID says it, within `min` and `max`. Errors name
// both.
absl::StatusOr<uint16_t> TakeId(std::string_view text, uint16_t min, uint16_t max);

// kInvalidArgument asks for `flag`, "--cluster=FILE", or its setting, if its value is empty.
absl::Status CheckGiven(std::string_view value, std::string_view program, std::string_view flag);

// "debug", "info", "warning" or "error".
absl::StatusOr<env::LogLevel> ParseLogLevel(std::string_view text);

// "a:1,b:2", with commas or blanks between, as in STORPOOL_METADATA for every program. One without
// a port has metadata's.
std::vector<std::string> SplitAddresses(std::string_view text);
// "a,b,c" without empty pieces; blanks around a comma do not count, for a path may have some
// within.
std::vector<std::string> SplitPaths(std::string_view text);

// Prints "PROGRAM: error" to standard error and returns 1, the exit code of a failed start.
int StartFailed(std::string_view program, const absl::Status& why);

extern const std::string_view kVersion;  // "0.1.0"
inline constexpr std::string_view kMetadataAddress = "127.0.0.1:7480";

// Replaces this process by a new run of its command line. Returns only if that fails.
absl::Status RestartProgram(char** argv);

// For a process that holds disk keys.
void ForbidCoreDumps();

}  // namespace storpool::server
