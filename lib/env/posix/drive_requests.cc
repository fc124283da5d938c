#include "lib/env/posix/drive_requests.h"

#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/env/posix/child_process.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/run_program.h"

namespace storpool::env {
namespace {

constexpr size_t kDriveRequestBytesMax = 256;
constexpr size_t kDriveAnswerBytesMax = 1u << 20;
constexpr int kToolPatienceMs = 30'000;

absl::StatusOr<std::string> ReadToEnd(int fd, size_t bytes_max, int silence_ms) {
  std::string text;
  std::array<char, 4096> piece;
  while (text.size() <= bytes_max) {
    pollfd ready = {.fd = fd, .events = POLLIN, .revents = 0};
    if (poll(&ready, 1, silence_ms) == 0) return absl::DeadlineExceededError("no answer came");
    const ssize_t got = read(fd, piece.data(), piece.size());
    if (got == 0) return text;
    if (got < 0 && errno != EINTR) return absl::ErrnoToStatus(errno, "read");
    if (got > 0) text.append(piece.data(), static_cast<size_t>(got));
  }
  return absl::InvalidArgumentError("it is too long");
}

// A drive that sleeps is let sleep. The exit code says what the JSON says, too.
absl::StatusOr<std::string> RunSmartctl(const std::string& drive) {
  const absl::StatusOr<std::string> program = FindProgram("smartctl");
  if (!program.ok()) return program.status();
  // Not confined: a fork would stall the node's reactor while its page tables are copied.
  absl::StatusOr<ProgramResult> result =
      RunProgram({*program, "--json=c", "--info", "--health", "--attributes", "--nocheck=standby",
                  "--log=error", "/dev/" + drive},
                 {.environment = std::vector<std::string>(),
                  .keeps_stderr = true,
                  .output_bytes_max = kDriveAnswerBytesMax,
                  .time_limit = Duration::Millis(kToolPatienceMs)});
  if (!result.ok()) return result.status();
  return std::move(result->output);
}

// Where SCSI enclosures have it, and where the ports of NVMe drives do.
absl::Status SetLamp(const std::string& folder, const std::string& drive, bool on) {
  for (const char* pattern :
       {"/device/enclosure_device:*/locate", "/device/device/leds/*:enclosure:locate/brightness",
        "/device/device/../leds/*:enclosure:locate/brightness"}) {
    glob_t found = {};
    const bool has = glob((folder + pattern).c_str(), 0, nullptr, &found) == 0;
    const std::string path = has ? found.gl_pathv[0] : "";
    globfree(&found);
    if (!has) continue;
    const Descriptor lamp(open(path.c_str(), O_WRONLY | O_CLOEXEC));
    if (lamp.fd() >= 0 && write(lamp.fd(), on ? "1" : "0", 1) == 1) return absl::OkStatus();
    return absl::ErrnoToStatus(
        errno,
        absl::StrCat("cannot write ", path, " (without root: start storpool_drives.socket)"));
  }
  return absl::UnimplementedError(absl::StrCat("Linux knows of no LED for the bay of ", drive,
                                               ": look for the serial that disk info shows"));
}

absl::StatusOr<std::string> AskHelper(const std::string& request, const std::string& path) {
  if (access(path.c_str(), F_OK) != 0) return ServeDriveRequest(request);
  const Descriptor helper(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = {}};
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  if (connect(helper.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      send(helper.fd(), request.data(), request.size(), MSG_NOSIGNAL) < 0 ||
      shutdown(helper.fd(), SHUT_WR) != 0) {
    return absl::ErrnoToStatus(errno, "cannot ask " + path);
  }
  const absl::StatusOr<std::string> answer =
      ReadToEnd(helper.fd(), 2 * kDriveAnswerBytesMax, kToolPatienceMs + 5000);
  if (!answer.ok()) return answer.status();
  const std::pair<std::string, std::string> parts =
      absl::StrSplit(*answer, absl::MaxSplits('\n', 1));
  int code = 0;
  if (!absl::SimpleAtoi(parts.first, &code)) return absl::UnavailableError(path + " said nothing");
  if (code != 0) return absl::Status(static_cast<absl::StatusCode>(code), parts.second);
  return parts.second;
}

}  // namespace

absl::StatusOr<std::string> ServeDriveRequest(const std::string& request,
                                              const std::string& sys_block) {
  const std::pair<std::string, std::string> words =
      absl::StrSplit(absl::StripTrailingAsciiWhitespace(request), absl::MaxSplits(' ', 1));
  const auto& [verb, drive] = words;
  const std::string folder = absl::StrCat(sys_block, "/", drive);
  const auto is_of_name = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-'; };
  if (drive.empty() || !std::ranges::all_of(drive, is_of_name) ||
      access(folder.c_str(), F_OK) != 0) {
    return absl::NotFoundError("there is no such drive in " + sys_block);
  }
  if (verb == "health") return RunSmartctl(drive);
  if (verb != "locate" && verb != "locate_off") {
    return absl::InvalidArgumentError("a request begins with health, locate or locate_off");
  }
  const absl::Status set = SetLamp(folder, drive, verb == "locate");
  if (!set.ok()) return set;
  return "";
}

void ServeDriveConnection(int in, int out, const std::string& sys_block) {
  absl::StatusOr<std::string> answer = ReadToEnd(in, kDriveRequestBytesMax, kToolPatienceMs);
  if (answer.ok()) answer = ServeDriveRequest(*answer, sys_block);
  const std::string text = absl::StrCat(static_cast<int>(answer.status().code()), "\n",
                                        answer.ok() ? *answer : answer.status().message());
  for (size_t done = 0; done < text.size();) {
    const ssize_t written = write(out, text.data() + done, text.size() - done);
    if (written <= 0) return;
    done += static_cast<size_t>(written);
  }
}

DriveRequest::DriveRequest(const std::string& request, const std::string& socket) {
  std::packaged_task<absl::StatusOr<std::string>()> ask(
      [request, socket] { return AskHelper(request, socket); });
  answer_ = ask.get_future();
  try {
    std::thread(std::move(ask)).detach();
  } catch (const std::system_error& error) {
    std::promise<absl::StatusOr<std::string>> failed;
    failed.set_value(absl::ErrnoToStatus(error.code().value(), "cannot start a thread"));
    answer_ = failed.get_future();
  }
}

bool DriveRequest::HasEnded() const {
  return answer_.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
}

}  // namespace storpool::env
