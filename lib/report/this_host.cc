#include "lib/report/this_host.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/run_program.h"
#include "lib/remedy/remedy.h"
#include "lib/server/config/settings.h"
#include "lib/server/listeners/own_report.h"

namespace storpool::report {
namespace {

constexpr off_t kLogBytesMax = off_t{1} << 20;
constexpr const char* kDaemons[] = {remedy::kMetadata, remedy::kNode, remedy::kClient,
                                    remedy::kBridge};

// Daemons take secrets from files only. The settings of other programs may be anything.
bool IsShown(const std::string& key) {
  if (absl::StrContains(key, "TOKEN")) return false;
  const auto is_its_own = [&key](const char* daemon) {
    return key.starts_with(absl::AsciiStrToUpper(daemon) + "_");
  };
  return std::ranges::any_of(kDaemons, is_its_own) ||
         std::ranges::count(server::SharedSettings(), key) > 0;
}

// The daemons' user owns the directory, so a link there is not followed.
absl::StatusOr<std::string> EndOfFile(const std::string& path) {
  const env::Descriptor file(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  const off_t size = file.fd() < 0 ? -1 : lseek(file.fd(), 0, SEEK_END);
  if (size < 0) return absl::ErrnoToStatus(errno, "cannot read " + path);
  const off_t from = std::max<off_t>(0, size - kLogBytesMax);
  std::string text(size - from, '\0');
  const ssize_t got = pread(file.fd(), text.data(), text.size(), from);
  if (got < 0) return absl::ErrnoToStatus(errno, "cannot read " + path);
  text.resize(got);
  // A secret is recognized by its start, which a partial line may lack.
  return from == 0 ? text : text.substr(std::min(text.find('\n'), text.size() - 1) + 1);
}

// Asks for the newest lines first, so that the limit drops the oldest. A pattern that matches no
// unit is an error unless a plain name is given too.
absl::StatusOr<std::string> JournalOf(const std::string& daemon) {
  SP_ASSIGN_OR_RETURN(
      const env::ProgramResult result,
      env::RunProgram({"journalctl", "--unit=" + daemon, "--unit=" + daemon + "@*", "--reverse",
                       "--lines=5000", "--utc", "--output=short-iso", "--quiet", "--no-pager"},
                      {.output_bytes_max = kLogBytesMax, .time_limit = Duration::Seconds(20)}));
  if (result.exit_code != 0) {
    return absl::UnavailableError("journalctl failed: " + result.output.substr(0, 200));
  }
  if (result.output.empty()) return absl::NotFoundError("it has logged nothing");
  std::vector<absl::string_view> lines = absl::StrSplit(result.output, '\n', absl::SkipEmpty());
  std::ranges::reverse(lines);
  return absl::StrJoin(lines, "\n") + "\n";
}

}  // namespace

std::string FormatSettings(const server::Settings& settings) {
  std::string text;
  for (const auto& [key, value] : settings) {
    absl::StrAppend(&text, key, "=", IsShown(key) ? value : "[hidden]", "\n");
  }
  return text.substr(0, kLogBytesMax);
}

std::vector<HostFile> FilesOfThisHost(const server::Settings& settings) {
  std::vector<HostFile> files = {{"process.txt", server::DescribeProcess()},
                                 {"settings.txt", FormatSettings(settings)}};
  const auto state = settings.find("STORPOOL_STATE_FOLDER");
  const std::string folder = state == settings.end() ? "/var/lib/storpool" : state->second;
  const bool has_journal = access("/run/systemd/system", F_OK) == 0;
  for (const std::string daemon : kDaemons) {
    files.push_back({daemon + ".log", EndOfFile(absl::StrCat(folder, "/", daemon, ".log"))});
    if (has_journal) files.push_back({daemon + ".journal", JournalOf(daemon)});
  }
  std::erase_if(files, [](const HostFile& file) { return absl::IsNotFound(file.text.status()); });
  return files;
}

}  // namespace storpool::report
